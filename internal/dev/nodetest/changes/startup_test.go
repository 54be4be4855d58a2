package changes_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
	"github.com/holdfast-go/holdfast/internal/record/shapes"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

func walletsOf[S amount[S]](roles ...string) holdfast.Config {
	typ, _ := newWallets[S]("wallet").Entity.(persistence.Bindable)
	cfg := release(struct{ persistence.Bindable }{typ}) // a wrapped type
	cfg.Roles = roles
	return cfg
}

func TestSequencesOfReleases(t *testing.T) {
	alone := walletsOf[withoutMemo]()
	alone.Discovery = must(static.Parse("127.0.0.1:1", "127.0.0.1:2")) // in the simulated network
	called := persistence.NewState[renamed]("wallet")
	called.Role, called.Shards = "host", 4
	inWorld(t, func(w *world) {
		for i, step := range []struct {
			cfg  holdfast.Config
			exit int
		}{
			{walletsOf[money](), 0},
			{walletsOf[renamed](), 13},
			{walletsOf[renamed](), 13}, // a restart does not help
			{alone, -1},
			{walletsOf[memoThenChannel](), 13}, // the release without the memo has not joined
			{walletsOf[withoutMemo](), 0},
			{walletsOf[memoThenChannel](), 0},
			{walletsOf[money](), 0}, // a rollback by two releases
			{release(sharding.Proxy(called)), 0},
			{walletsOf[renamed]("reports"), 0}, // another service
			{walletsOf[withChannel](), 0},
			{walletsOf[renamed](), 13},
		} {
			if err := w.try(step.cfg, nil); (step.exit >= 0 && holdfast.ExitCode(err) != step.exit) || (step.exit < 0 && err == nil) {
				w.Errorf("release %d: got %v, want the exit code %d", i, err, step.exit)
			}
		}
	})
}

// Go 1.26 ignores an unusual name in a tag, and Go 1.27 uses it. The startup check reports that as a renamed field.
func TestTagThatGo127Accepts(t *testing.T) {
	type (
		asInGo126 struct{ Price int }
		tagged    struct {
			Price int `json:"price€"`
		}
	)
	before, after := persistence.NewState[asInGo126]("item"), persistence.NewState[tagged]("item")
	persistence.Query(before, "read", func(s asInGo126, _ int) (int, error) { return s.Price, nil })
	persistence.Query(after, "read", func(s tagged, _ int) (int, error) { return s.Price, nil })
	want := 0
	if jsontype.V2 {
		want = 13
	}

	inWorld(t, func(w *world) {
		check(w.try(release(before), nil))
		if err := w.try(release(after), nil); holdfast.ExitCode(err) != want {
			w.Errorf("got %v, want the exit code %d", err, want)
		}
	})
}

// use adds 100 to an account and a wallet, finishes the workflow of the previous round, and starts another one.
func (s *service) use(w *world, round int) func(context.Context, *holdfast.Node) {
	return func(ctx context.Context, n *holdfast.Node) {
		for _, e := range []entity{s.accounts, s.wallets} {
			if got, err := e.add.Ask(ctx, n, "a", 100); !strings.HasPrefix(got, fmt.Sprint(100*round)) || err != nil {
				w.Errorf("%s in round %d: got %q, %v; want %d", e.Definition().Name, round, got, err, 100*round)
			}
		}

		for range 2 {
			check(s.payouts.start(ctx, n, fmt.Sprint(round)))
		}
		time.Sleep(time.Second)
		if id := fmt.Sprint(round - 1); round > 1 {
			check(s.payouts.signal(ctx, n, id, "funds"))
			check(s.payouts.signal(ctx, n, id, "approval"))
			if got, err := s.payouts.wait(ctx, n, id); got != "sent 500, fee 3" || err != nil {
				w.Errorf("workflow %s: got %q, %v; want the stored input and result", id, got, err)
			}
		}

		time.Sleep(10 * time.Second)
		if got := must(s.points.read.Ask(ctx, n, "all", struct{}{})); got != fmt.Sprint(round) {
			w.Errorf("the reaction has handled %s deposits, want %d", got, round)
		}
	}
}

// A reaction may replace an unrelated one after a confirmation, which also covers restarts and a rollback. Adding or
// removing one needs none.
func TestReplacedReaction(t *testing.T) {
	inWorld(t, func(w *world) {
		orders := persistence.NewType("order", func(n, _ int) int { return n })
		persistence.Query(orders, "read", func(n int, _ struct{}) (int, error) { return n, nil })
		with := func(names ...string) holdfast.Config {
			cfg := release(orders)
			for _, name := range names {
				cfg.Entities = append(cfg.Entities, projection.React(name, orders, projection.FromNow(),
					func(context.Context, sharding.Router, projection.Envelope[int]) error { return nil }))
			}
			return cfg
		}

		w.deploy(with("mail"), nil)
		cfg := with("invoice")
		_, confirmation, refused := strings.Cut(fmt.Sprint(w.try(cfg, nil)), "HOLDFAST_ACCEPT_CHANGES=")
		if !refused {
			w.Fatal("the node has started without a confirmation")
		}

		cfg.AcceptChanges = []string{confirmation}
		for _, next := range []holdfast.Config{cfg, with("invoice"), with("mail"), with("mail", "audit"), with("audit")} {
			w.deploy(next, nil)
		}
	})
}

// A reaction to another entity type cannot repeat the effects of a removed one, so it needs no confirmation.
func TestReactionReplacedByOneForAnotherType(t *testing.T) {
	inWorld(t, func(w *world) {
		orders := persistence.NewType("order", func(n, _ int) int { return n })
		place := persistence.Handle(orders, "place", func(int, struct{}) ([]int, error) { return []int{1}, nil }, func(n int) int { return n })
		visits := persistence.NewType("visit", func(n, _ int) int { return n })
		persistence.Query(visits, "read", func(n int, _ struct{}) (int, error) { return n, nil })
		with := func(name string, source projection.Source[int]) holdfast.Config {
			return release(orders, visits, projection.React(name, source, projection.FromNow(),
				func(context.Context, sharding.Router, projection.Envelope[int]) error { return nil }))
		}

		w.deploy(with("mail", orders), func(ctx context.Context, n *holdfast.Node) {
			must(place.Ask(ctx, n, "1", struct{}{}))
			time.Sleep(10 * time.Second)
		})
		if err := w.try(with("letter", orders), nil); holdfast.ExitCode(err) != 13 {
			w.Errorf("got %v for a renamed reaction, want the exit code 13", err)
		}
		w.deploy(with("count", visits), nil)
	})
}

// A confirmation is needed once, and also applies to recent data and to other readers. A rollback must confirm the new field.
func TestConfirmedChange(t *testing.T) {
	inWorld(t, func(w *world) {
		old, next := firstRelease(), firstRelease()
		everywhere[memoThenChannel](next)
		w.deploy(old.config(), old.use(w, 1))
		cfg := next.config()
		_, confirmation, _ := strings.Cut(fmt.Sprint(w.try(cfg, nil)), "HOLDFAST_ACCEPT_CHANGES=")
		for _, wrong := range []string{"yes", strings.ReplaceAll(confirmation, "memo", "amount"), strings.ReplaceAll(confirmation, "wallet", "purse")} {
			cfg.AcceptChanges = []string{wrong}
			if w.try(cfg, nil) == nil {
				w.Errorf("the node has started with %q", wrong)
			}
		}

		cfg.AcceptChanges = []string{confirmation, "payout/step:memo=channel"}
		if got, out := w.failures(w.Context(), cfg, holdfast.CheckOptions{}); got != "" {
			w.Errorf("CheckStore has failed:\n%s", out)
		}
		w.deploy(cfg, next.use(w, 2))
		w.deploy(next.config(), next.use(w, 3))
		must(next.accounts.source.Load(w.Context(), w.store, "a"))

		cfg = old.config()
		if got, out := w.failures(w.Context(), cfg, holdfast.CheckOptions{}); !strings.Contains(got, "payout/waiting/input.channel") {
			w.Errorf("got the report %q, want a waiting input", out)
		}
		cfg.AcceptChanges = []string{"payout/input:channel=-", "account/deposited:channel=-"}
		w.deploy(cfg, old.use(w, 4))
	})
}

// The old member must not be written back, or it would be added to the wallet again.
func TestUnmarshalJSONReadsOldName(t *testing.T) {
	inWorld(t, func(w *world) {
		s := firstRelease()
		for round := 1; round <= 3; round++ {
			w.deploy(s.config(), s.use(w, round))
			everywhere[readsBoth](s)
		}
	})
}

// withoutRecords is a store whose recorded fields always appear to be missing.
type withoutRecords struct{ journal.Journal }

func (s withoutRecords) Unwrap() journal.Journal { return s.Journal }

func (s withoutRecords) ReadClaim(ctx context.Context, name string) (journal.Claim, error) {
	if shapes.IsRow(name) {
		return journal.Claim{}, nil
	}
	return s.Journal.ReadClaim(ctx, name)
}

func (s withoutRecords) SwapClaim(ctx context.Context, name string, version uint64, c journal.Claim) (journal.Claim, bool, error) {
	if shapes.IsRow(name) {
		return c, true, nil
	}
	return s.Journal.SwapClaim(ctx, name, version, c)
}

// flakyRecords is a store whose first reads of the recorded fields fail.
type flakyRecords struct {
	journal.Journal

	failures *atomic.Int32
}

func (s flakyRecords) Unwrap() journal.Journal { return s.Journal }

func (s flakyRecords) ReadClaim(ctx context.Context, name string) (journal.Claim, error) {
	if shapes.IsRow(name) && s.failures.Add(-1) >= 0 {
		return journal.Claim{}, journal.ErrUnavailable
	}
	return s.Journal.ReadClaim(ctx, name)
}

// A node does not start unchecked. It retries the read, and exits if the store stays unavailable.
func TestRenameCheckAfterFailedReads(t *testing.T) {
	inWorld(t, func(w *world) {
		var failures atomic.Int32
		w.store = flakyRecords{w.store, &failures}
		w.deploy(walletsOf[money](), nil)

		for n, exit := range map[int32]int{3: 13, 1 << 30: 15} {
			failures.Store(n)
			if err := w.try(walletsOf[renamed](), nil); holdfast.ExitCode(err) != exit {
				w.Errorf("after %d failures: got %v, want the exit code %d", n, err, exit)
			}
		}
	})
}

// Without a record the node starts, and commands to an old state do not end the protection of recent ones.
func TestRenameWithoutRecord(t *testing.T) {
	inWorld(t, func(w *world) {
		w.store = withoutRecords{w.store}
		old, next := newWallets[money]("wallet"), newWallets[renamed]("wallet")
		for _, id := range []string{"dormant", "active"} {
			w.age()
			w.deploy(release(old.Entity), func(ctx context.Context, n *holdfast.Node) { must(old.add.Ask(ctx, n, id, 100)) })
		}

		for range 2 {
			w.deploy(release(next.Entity), func(ctx context.Context, n *holdfast.Node) {
				must(next.add.Ask(ctx, n, "dormant", 1))
				if got, err := next.add.Ask(ctx, n, "active", 1); sharding.CodeOf(err) != sharding.Unreadable {
					w.Errorf("got %q, %v; want the recent state to be unreadable", got, err)
				}
			})
		}

		var refused []string
		typ, _ := next.Entity.(persistence.Bindable)
		for id, err := range persistence.Unloadable(w.Context(), readOnly{w.store, w.T}, typ) {
			if err == nil {
				w.Errorf("Refused: no error for %s", id)
			}
			refused = append(refused, id)
		}

		if fmt.Sprint(refused) != "[active]" {
			w.Errorf("Refused: got %v, want [active]", refused)
		}
	})
}

type (
	// tipped has an empty field that is omitted, which tipOnly must not mistake for the new name of the fee.
	tipped struct {
		Amount int64 `json:"amount"`
		Fee    int64 `json:"fee,omitempty"`
		Tip    int64 `json:"tip,omitempty"`
	}
	tipOnly struct {
		Amount int64 `json:"amount"`
		Tip    int64 `json:"tip,omitempty"`
	}
	taxed struct {
		tipOnly
		Tax int64 `json:"tax,omitempty"`
	}
)

func (m tipped) value() int64        { return m.Amount }
func (tipped) with(n int64) tipped   { return tipped{Amount: n, Fee: 1} }
func (m tipOnly) value() int64       { return m.Amount }
func (tipOnly) with(n int64) tipOnly { return tipOnly{Amount: n} }
func (taxed) with(n int64) taxed     { return taxed{tipOnly: tipOnly{Amount: n}} }

func TestOmittedFieldsOfWorkflows(t *testing.T) {
	removed := newPayouts[tipOnly, tipOnly](payout())
	for name, tt := range map[string]struct {
		releases []payouts
		want     workflow.Stage
	}{
		"renamed":             {[]payouts{newPayouts[money, money](payout()), newPayouts[money, renamedOmitted](payout())}, workflow.Blocked},
		"removed":             {[]payouts{newPayouts[tipped, tipped](payout()), removed}, workflow.Done},
		"removed, then added": {[]payouts{newPayouts[tipped, tipped](payout()), removed, newPayouts[taxed, tipOnly](payout())}, workflow.Done},
	} {
		inWorld(t, func(w *world) {
			for i, p := range tt.releases {
				w.deploy(release(p.Hosted), func(ctx context.Context, n *holdfast.Node) {
					check(p.start(ctx, n, "a"))
					last := i == len(tt.releases)-1
					if last {
						check(p.signal(ctx, n, "a", "funds"))
						check(p.signal(ctx, n, "a", "approval"))
					}
					time.Sleep(5 * time.Second)
					if got := must(p.Status(ctx, n, "a")); last && got.Stage != tt.want {
						w.Errorf("%s: got %+v, want the stage %s", name, got, tt.want)
					}
				})
			}
		})
	}
}

// Services without roles that only call a type may each declare another part of it.
func TestCallersWithoutRoles(t *testing.T) {
	first, second := persistence.NewState[money]("wallet"), persistence.NewState[memoThenChannel]("wallet")
	first.Role, second.Role = "host", "host"
	inWorld(t, func(w *world) {
		w.deploy(release(first), nil)
		w.deploy(release(second), nil)
		w.wantLog(`may have been renamed" entity_type=`) // dev prints only the warnings that name a type
	})
}
