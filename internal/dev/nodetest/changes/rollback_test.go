package changes_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/record/shapes"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// emptyMemo has the fields of money, but never sets the memo.
type emptyMemo money

func (m emptyMemo) value() int64         { return m.Amount }
func (emptyMemo) with(n int64) emptyMemo { return emptyMemo{Amount: n} }

// callOnce returns a function that calls a method of the entity "a".
func callOnce(m sharding.Method[int64, string]) func(context.Context, *holdfast.Node) {
	return func(ctx context.Context, n *holdfast.Node) {
		must(m.Ask(ctx, n, "a", 1))
		time.Sleep(time.Second)
	}
}

// confirmationIn returns the confirmation at the end of an error, or "".
func confirmationIn(err error) string {
	_, text, _ := strings.Cut(fmt.Sprint(err), "HOLDFAST_ACCEPT_CHANGES=")
	return text
}

func confirmed(cfg holdfast.Config, confirmation string) holdfast.Config {
	cfg.AcceptChanges = []string{confirmation}
	return cfg
}

// A hotfix either loads the entities of a release that was rolled back, or does not start.
func TestHotfixAfterRollback(t *testing.T) {
	serving, hotfix := newAccounts[withoutMemo](account()), newAccounts[memoThenChannel](account())
	canary, empty, wallets := newAccounts[money](account()), newAccounts[emptyMemo](account()), newWallets[money]("wallet")
	for name, tt := range map[string]struct {
		serving, canary, hotfix entity
		call                    sharding.Method[int64, string]
		aged                    bool
		want                    string
	}{
		"stored field":  {serving, canary, hotfix, canary.add, false, "account/deposited:memo=channel"},
		"another event": {serving, canary, hotfix, canary.open, false, ""},
		"empty field":   {serving, empty, hotfix, empty.add, false, ""},
		"field kept":    {serving, canary, newAccounts[withChannel](account()), canary.add, false, ""},
		"old event":     {serving, canary, hotfix, canary.add, true, ""},
		"old state":     {newWallets[withoutMemo]("wallet"), wallets, newWallets[memoThenChannel]("wallet"), wallets.add, true, "wallet/state:memo=channel"},
	} {
		inWorld(t, func(w *world) {
			w.deploy(release(tt.serving.Entity), nil)
			w.deploy(release(tt.canary.Entity), callOnce(tt.call))
			w.deploy(release(tt.serving.Entity), nil)
			if tt.aged {
				w.age()
			}
			w.deploy(release(tt.serving.Entity), callOnce(tt.serving.add))

			if err := w.try(release(tt.hotfix.Entity), nil); confirmationIn(err) != tt.want {
				w.Fatalf("%s: got %v, want the confirmation %q", name, err, tt.want)
			}
			w.deploy(confirmed(release(tt.hotfix.Entity), tt.want), callOnce(tt.hotfix.add))
			w.deploy(release(tt.canary.Entity), nil)
		})
	}
}

func TestHotfixAfterRollbackOfWorkflow(t *testing.T) {
	serving, canary := newPayouts[withoutMemo, money](payout()), newPayouts[money, money](payout())
	inWorld(t, func(w *world) {
		w.deploy(release(serving.Hosted), nil)
		w.deploy(release(canary.Hosted), func(ctx context.Context, n *holdfast.Node) {
			check(canary.start(ctx, n, "a"))
			time.Sleep(time.Second)
		})
		w.deploy(release(serving.Hosted), nil)

		if err := w.try(release(newPayouts[memoThenChannel, money](payout()).Hosted), nil); confirmationIn(err) != "payout/input:memo=channel" {
			w.Errorf("got %v, want a rejection because of the input", err)
		}
	})
}

// failingRecords is a store that cannot write the recorded fields while down is set.
type failingRecords struct {
	journal.Journal

	down atomic.Bool
}

func (s *failingRecords) Unwrap() journal.Journal { return s.Journal }

func (s *failingRecords) SwapClaim(ctx context.Context, name string, version uint64, next journal.Claim) (journal.Claim, bool, error) {
	if shapes.IsRow(name) && s.down.Load() {
		return journal.Claim{}, false, journal.ErrUnavailable
	}
	return s.Journal.SwapClaim(ctx, name, version, next)
}

// The canary's field is recorded although an old node has joined before its first write, and the store has failed.
func TestHotfixAfterCanaryInCluster(t *testing.T) {
	serving, canary := newAccounts[withoutMemo](account()), newAccounts[money](account())
	inWorld(t, func(w *world) {
		store := &failingRecords{Journal: w.store}
		w.store = store
		w.deploy(release(serving.Entity), nil)
		n := must(w.startMember(0, release(canary.Entity)))
		defer must(w.join(1, release(serving.Entity)))()

		store.down.Store(true)
		for id := range 20 {
			must(canary.add.Ask(w.Context(), n, fmt.Sprint(id), 1))
		}
		time.Sleep(time.Second)
		store.down.Store(false)
		time.Sleep(5 * time.Second)
		check(n.Shutdown(w.Context()))
		time.Sleep(10 * time.Second)

		if err := w.try(release(newAccounts[memoThenChannel](account()).Entity), nil); confirmationIn(err) != "account/deposited:memo=channel" {
			w.Errorf("got %v, want a rejection because of the memo", err)
		}
	})
}

// The startup check accepts a field that is removed before another one is added, so the error of the load has the remedy.
func TestConfirmationInLoadError(t *testing.T) {
	for _, releases := range [][]entity{
		{newAccounts[money](account()), newAccounts[withoutMemo](account()), newAccounts[memoThenChannel](account())},
		{newWallets[money]("wallet"), newWallets[withoutMemo]("wallet"), newWallets[memoThenChannel]("wallet")},
	} {
		inWorld(t, func(w *world) {
			w.deploy(release(releases[0].Entity), callOnce(releases[0].add))
			w.deploy(release(releases[1].Entity), nil)

			var err error
			last := releases[2]
			w.deploy(release(last.Entity), func(ctx context.Context, n *holdfast.Node) { _, err = last.add.Ask(ctx, n, "a", 1) })
			if !strings.HasSuffix(confirmationIn(err), ":memo=channel") {
				w.Fatalf("got %v, want a confirmation", err)
			}
			w.deploy(confirmed(release(last.Entity), confirmationIn(err)), callOnce(last.add))
		})
	}
}

// A new field in a slice is announced without a failure. After a rollback, the error has a confirmation that discards it.
func TestNewFieldInSlice(t *testing.T) {
	old, setOld := newTeams[map[string][]withoutMemo]()
	next, setNext := newTeams[map[string][]money]()
	write := func(ctx context.Context, n *holdfast.Node) {
		must(setOld.Ask(ctx, n, "a", map[string][]withoutMemo{"private": {{1}}}))
	}
	inWorld(t, func(w *world) {
		w.deploy(release(old), write)
		if keys, out := w.failures(w.Context(), release(next), holdfast.CheckOptions{}); keys != "" || !strings.Contains(out, "note team/rollback/state.Members.*.memo") {
			w.Errorf("got the output %q, want only a note", out)
		}

		w.deploy(release(next), func(ctx context.Context, n *holdfast.Node) {
			must(setNext.Ask(ctx, n, "a", map[string][]money{"private": {{1, "note"}}}))
		})
		w.wantLog("new fields inside a slice")

		var err error
		w.deploy(release(old), func(ctx context.Context, n *holdfast.Node) { _, err = setOld.Ask(ctx, n, "a", nil) })
		if confirmationIn(err) != "team/state:Members.*.memo=-" {
			w.Fatalf("got %v, want a confirmation", err)
		}
		w.deploy(confirmed(release(old), confirmationIn(err)), write)
	})
}

func TestNewFieldOutsideSlice(t *testing.T) {
	old, _ := newTeams[map[string]withoutMemo]()
	next, _ := newTeams[map[string]struct {
		money
		Lines []money
	}]()
	inWorld(t, func(w *world) {
		w.deploy(release(old), nil)
		w.deploy(release(next), nil)
		if strings.Contains(w.log.String(), "inside a slice") {
			w.Errorf("got the warnings %q, want none for fields that a rollback preserves", &w.log)
		}
	})
}
