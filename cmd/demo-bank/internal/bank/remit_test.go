package bank_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// remit transfers from account 1, and waits until the remittance is settled or stuck.
func (r *rig) remit(t *testing.T, id, to string, amount int64) bank.Remittance {
	t.Helper()
	now, err := r.remittances.Remit(within(t), "tenant-a", id, bank.Remit{Source: "1", Destination: to, Amount: amount})
	if err != nil {
		t.Fatalf("remittance %s: %v", id, err)
	}
	return now
}

// pollStatus lets some virtual time pass, and returns the status of the remittance "r".
func (r *rig) pollStatus(t *testing.T) (bank.Remittance, error) {
	t.Helper()
	time.Sleep(time.Millisecond)

	now, err := r.remittances.Status(within(t), "tenant-a", "r")
	if err == nil && time.Since(now.Begun) > time.Minute {
		t.Fatalf("the remittance is still %+v after a minute", now)
	}
	return now, err
}

type rigFunc func(*testing.T, journal.Journal, bank.RemitConfig) *rig

// both runs a test with workflows and with stored sagas.
func both(t *testing.T, test func(t *testing.T, start rigFunc)) {
	t.Helper()
	t.Parallel()
	for name, start := range map[string]rigFunc{"workflows": newRig, "saga": newSagaRig} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, start)
		})
	}
}

func TestRemittanceMovesMoneyOnce(t *testing.T) { both(t, movesMoneyOnce) }

func movesMoneyOnce(t *testing.T, start rigFunc) {
	t.Helper()
	r := start(t, memory.New(), bank.RemitConfig{})
	r.have(t, "1", 100)
	first := r.remit(t, "r1", "2", 30)
	if first.Stage != bank.Succeeded || first.Withdrawal != 2 || first.Deposit != 1 {
		t.Errorf("got %+v, want it to have succeeded with lines 2 and 1", first)
	}
	if again := r.remit(t, "r1", "2", 30); again != first {
		t.Errorf("repeat: got %+v, want %+v", again, first)
	}
	if got, err := r.remittances.Status(within(t), "tenant-a", "r1"); err != nil || got != first {
		t.Errorf("status: got %+v, %v, want %+v", got, err, first)
	}
	if got, want := r.balances(t, "1", "2"), []int64{70, 30}; !slices.Equal(got, want) {
		t.Errorf("balances: got %v, want %v", got, want)
	}

	line, err := r.Statement(within(t), "tenant-a", "2", 0, 10, true)
	if err != nil || len(line.Lines) != 1 || line.Lines[0].Remittance != "r1" {
		t.Errorf("statement of the destination: got %+v, %v, want a line of remittance r1", line, err)
	}
}

func TestRejectedRemittanceKeepsBalances(t *testing.T) {
	slowtest.Skip(t)
	both(t, refusedLeavesMoney)
}

func refusedLeavesMoney(t *testing.T, start rigFunc) {
	t.Helper()
	r := start(t, memory.New(), bank.RemitConfig{})
	r.have(t, "1", 100)
	r.have(t, "full", bank.MaxBalance)
	short := r.remit(t, "short", "2", 101)
	if short.Stage != bank.Failed || short.Reason != "short-balance" || short.Withdrawal != 0 {
		t.Errorf("got %+v, want it to have failed for short-balance", short)
	}

	excess := r.remit(t, "excess", "full", 60)
	if excess.Stage != bank.Failed || excess.Reason != "excess-balance" || excess.Withdrawal == 0 || excess.Refund == 0 {
		t.Errorf("got %+v, want it to have failed for excess-balance after a refund", excess)
	}
	if got, want := r.balances(t, "1", "2", "full"), []int64{100, 0, bank.MaxBalance}; !slices.Equal(got, want) {
		t.Errorf("balances: got %v, want %v", got, want)
	}

	for name, tt := range map[string]struct {
		id   string
		q    bank.Remit
		want error
	}{
		"to itself":          {"self", bank.Remit{Source: "1", Destination: "1", Amount: 1}, bank.ErrSameAccount},
		"nothing":            {"nothing", bank.Remit{Source: "1", Destination: "2", Amount: 0}, bank.ErrAmount},
		"a negative amount":  {"negative", bank.Remit{Source: "1", Destination: "2", Amount: -5}, bank.ErrAmount},
		"an id that is used": {"short", bank.Remit{Source: "1", Destination: "2", Amount: 1}, bank.ErrRemittanceReused},
	} {
		_, err := r.remittances.Remit(within(t), "tenant-a", tt.id, tt.q)
		if !errors.Is(err, tt.want) || sharding.MayHaveRun(err) {
			t.Errorf("%s: got %v, want %v", name, err, tt.want)
		}
	}

	if _, err := r.remittances.Status(within(t), "tenant-a", "self"); !errors.Is(err, bank.ErrNoRemittance) {
		t.Errorf("status of what was refused: got %v, want ErrNoRemittance", err)
	}
}

// broken is a store that cannot append to some accounts.
type broken struct {
	journal.Journal

	mu   sync.Mutex
	down map[string]bool
}

func (b *broken) set(account string, down bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.down["tenant-a/"+account] = down
}

func (b *broken) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	out := make([]journal.Result, len(batch))
	for i, a := range batch {
		b.mu.Lock()
		down := a.Stream.Type == "account" && b.down[a.Stream.ID]
		b.mu.Unlock()
		if down {
			out[i].Err = journal.ErrUnavailable
			continue
		}
		out[i] = b.Journal.Append(ctx, []journal.Append{a})[0]
	}
	return out
}

// impatient returns settings that give up soon. Use them only on virtual time, because healthy steps could otherwise time out.
func impatient(events bank.RemitEvents) bank.RemitConfig {
	return bank.RemitConfig{Deadline: 50 * time.Millisecond, Attempts: 3, Backoff: 50 * time.Millisecond, StepTimeout: 200 * time.Millisecond, Events: events}
}

// alerts counts what was reported.
type alerts struct {
	bank.NoEvents

	overdue, stuck atomic.Int64
}

func (a *alerts) Overdue(bank.Stage) { a.overdue.Add(1) }
func (a *alerts) Stuck(bank.Stage)   { a.stuck.Add(1) }

func TestOperatorResolvesBlockedRemittance(t *testing.T) {
	slowtest.Skip(t)
	both(t, resolved)
}

func resolved(t *testing.T, start rigFunc) {
	t.Helper()
	for _, tt := range []struct {
		name, down string
		action     bank.Action
		// back is set if the account recovers before the admin operation.
		back     bool
		stage    bank.Stage
		balances []int64
	}{
		{"retried", "2", bank.Retry, true, bank.Succeeded, []int64{70, 30}},
		{"cancelled before the deposit", "2", bank.Cancel, true, bank.Failed, []int64{100, 0}},
		{"cancelled before the withdrawal", "1", bank.Cancel, true, bank.Failed, []int64{100, 0}},
		{"closed", "2", bank.Close, false, bank.Failed, []int64{70, 0}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := &broken{Journal: memory.New(), down: map[string]bool{}}
				var seen alerts
				r := start(t, store, impatient(&seen))
				r.have(t, "1", 100)
				store.set(tt.down, true)
				stuck := r.remit(t, "r", "2", 30)
				if !stuck.Stuck || !stuck.Overdue || stuck.Attempts != 3 || stuck.Error == "" || (tt.down == "2" && stuck.InFlight() != 30) {
					t.Errorf("got %+v, want it stuck and overdue after 3 attempts", stuck)
				}

				for ctx := within(t); seen.overdue.Load()*seen.stuck.Load() == 0 && ctx.Err() == nil; {
					time.Sleep(time.Millisecond) // the reports follow the state change
				}
				if overdue, stuck := seen.overdue.Load(), seen.stuck.Load(); overdue != 1 || stuck != 1 {
					t.Errorf("got %d reports that it is overdue and %d that it is stuck, want one of each", overdue, stuck)
				}

				store.set(tt.down, !tt.back)
				now, err := r.remittances.Resolve(within(t), "tenant-a", "r", bank.Resolve{Action: tt.action, Note: "by test"})
				for err == nil && !now.Settled() && !now.Stuck {
					now, err = r.pollStatus(t)
				}
				if err != nil || now.Stage != tt.stage || now.Stuck || now.Note != "by test" {
					t.Fatalf("got %+v, %v, want %s", now, err, tt.stage)
				}

				store.set(tt.down, false)
				if got := r.balances(t, "1", "2"); !slices.Equal(got, tt.balances) {
					t.Errorf("balances: got %v, want %v", got, tt.balances)
				}
				if _, err := r.remittances.Resolve(within(t), "tenant-a", "r", bank.Resolve{Action: bank.Retry}); !errors.Is(err, bank.ErrSettled) {
					t.Errorf("an order for what is over: got %v, want ErrSettled", err)
				}
			})
		})
	}
}

// The operator cancels while the deposit's outcome is unknown.
func TestRemittanceCanceledAfterDepositSucceeds(t *testing.T) {
	slowtest.Skip(t)
	both(t, cancelledTooLate)
}

func cancelledTooLate(t *testing.T, start rigFunc) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		store := &forgetful{Journal: memory.New()}
		r := start(t, store, impatient(nil))
		r.have(t, "1", 100)
		store.lose.Store(true) // appends to account 2 succeed, but report an unknown outcome
		stuck := r.remit(t, "r", "2", 30)
		if !stuck.Stuck || stuck.Stage != bank.Depositing {
			t.Fatalf("got %+v, want it stuck before the deposit", stuck)
		}

		store.lose.Store(false)
		now, err := r.remittances.Resolve(within(t), "tenant-a", "r", bank.Resolve{Action: bank.Cancel})
		for err == nil && !now.Settled() && !now.Stuck {
			now, err = r.pollStatus(t)
		}
		if err != nil || now.Stage != bank.Succeeded {
			t.Errorf("got %+v, %v, want it to have succeeded", now, err)
		}
		if got, want := r.balances(t, "1", "2"), []int64{70, 30}; !slices.Equal(got, want) {
			t.Errorf("balances: got %v, want %v", got, want)
		}
	})
}

// The operator has refunded the withdrawal by hand before.
func TestRejectedRefundAwaitsOperator(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &broken{Journal: memory.New(), down: map[string]bool{}}
		r := newRig(t, store, impatient(nil))
		r.have(t, "1", 100)
		store.set("2", true)
		stuck := r.remit(t, "r", "2", 30)
		store.set("2", false)
		if err := r.RefundLine(within(t), "tenant-a", "1", stuck.Withdrawal, 30); err != nil {
			t.Fatal(err)
		}

		now, err := r.remittances.Resolve(within(t), "tenant-a", "r", bank.Resolve{Action: bank.Cancel})
		for err == nil && !now.Settled() && (now.Stage != bank.Refunding || !now.Stuck) {
			now, err = r.pollStatus(t)
		}
		if err != nil || now.Settled() || !strings.Contains(now.Error, "refused") {
			t.Fatalf("got %+v, %v, want it stuck with the refusal", now, err)
		}

		now, err = r.remittances.Resolve(within(t), "tenant-a", "r", bank.Resolve{Action: bank.Close, Note: "refunded by hand"})
		if err != nil || now.Stage != bank.Failed || now.Reason != bank.ReasonClosed || now.Note != "refunded by hand" {
			t.Errorf("got %+v, %v, want it closed", now, err)
		}
		if got, want := r.balances(t, "1", "2"), []int64{100, 0}; !slices.Equal(got, want) {
			t.Errorf("balances: got %v, want %v", got, want)
		}
	})
}

func TestRemittancesResumeAfterFullOutage(t *testing.T) {
	slowtest.Skip(t)
	both(t, goOnByThemselves)
}

func goOnByThemselves(t *testing.T, start rigFunc) {
	t.Helper()
	inner := memory.New()
	store := &broken{Journal: inner, down: map[string]bool{}}
	slow := bank.RemitConfig{Backoff: time.Millisecond, StepTimeout: 200 * time.Millisecond, Attempts: 1 << 30}
	r := start(t, store, slow)
	const n = 20
	r.have(t, "1", 100)
	store.set("2", true)
	var wg sync.WaitGroup
	clients, leave := context.WithCancel(t.Context())
	defer leave()

	for i := range n {
		wg.Go(func() {
			_, _ = r.remittances.Remit(clients, "tenant-a", fmt.Sprint("r", i), bank.Remit{Source: "1", Destination: "2", Amount: 2})
		})
	}

	ctx := within(t)
	for begun := 0; begun < n; {
		s, err := r.remittances.Status(ctx, "tenant-a", fmt.Sprint("r", begun))
		switch {
		case err == nil && !s.Settled():
			begun++
		case err == nil || ctx.Err() != nil:
			t.Fatalf("remittance r%d: got %+v, %v, want it in progress", begun, s, err)
		}
	}

	leave()
	wg.Wait()
	r.stop()
	next := newRig(t, inner, slow) // no client repeats its request
	ctx = within(t)
	for next.balances(t, "2")[0] != 2*n {
		if ctx.Err() != nil {
			t.Fatalf("balances %v, want %d to have arrived", next.balances(t, "1", "2"), 2*n)
		}
	}

	if got := next.balances(t, "1", "2"); got[0]+got[1] != 100 {
		t.Errorf("balances: got %v, want them to be 100 together", got)
	}
	for next.node.Stats()["remitter"].Entities > 0 { // those that are done are forgotten
		if ctx.Err() != nil {
			t.Fatalf("%d remitters are still in memory", next.node.Stats()["remitter"].Entities)
		}
	}
}

// forgetful is a store that appends to account 2, but reports an unknown outcome.
type forgetful struct {
	journal.Journal

	lose, lost atomic.Bool
}

func (f *forgetful) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	out := f.Journal.Append(ctx, batch)
	for i, a := range batch {
		if f.lose.Load() && a.Stream.Type == "account" && a.Stream.ID == "tenant-a/2" {
			out[i] = journal.Result{Err: journal.ErrUnknown}
			f.lost.Store(true)
		}
	}
	return out
}

// Snapshot then fails, so that the account cannot reload and learn the outcome.
func (f *forgetful) Snapshot(ctx context.Context, s journal.Stream) (journal.Snapshot, bool, error) {
	if f.lose.Load() && f.lost.Load() && s.ID == "tenant-a/2" {
		return journal.Snapshot{}, false, journal.ErrUnavailable
	}
	return f.Journal.Snapshot(ctx, s)
}
