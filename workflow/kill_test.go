package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// disk makes a store as slow as one, so that owners die between their writes, and in them.
type disk struct{ journal.Journal }

func (d disk) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	pause(ctx, rand.N(2*time.Millisecond))
	out := d.Journal.Append(ctx, batch)
	pause(ctx, rand.N(time.Millisecond))
	return out
}

func (d disk) Unwrap() journal.Journal { return d.Journal }

// hunt kills owners until stop is closed, and starts others in their place. The client's
// node stays.
func (w *world) hunt(stop <-chan struct{}, every time.Duration, types ...persistence.Bindable) (kills int) {
	for {
		select {
		case <-stop:
			return kills
		case <-time.After(rand.N(every)):
		}
		last := len(w.Nodes) - 1
		w.Kill(w.Nodes[last-rand.N(3)])
		kills++
		w.add(types...)
		w.Place()
	}
}

func TestEachCallRunsOnceWhileOwnersDie(t *testing.T) {
	slowtest.Skip(t)
	bubble(t, func(t *testing.T) {
		transfers := newType("transfer", moveAfter(func(ctx context.Context, w *workflow.Run) error { return w.Sleep(ctx, 20*time.Millisecond) }))
		w := newWorld(t, 4, disk{memory.New()}, accounts, transfers)
		const people, n = 10, 600
		for i := range people {
			fund(t, w.client, fmt.Sprint("a", i))
		}

		stop := make(chan struct{})
		var killer, callers sync.WaitGroup
		kills := 0
		killer.Go(func() { kills = w.hunt(stop, 200*time.Millisecond, accounts, transfers) })
		var refused atomic.Int64
		for c := range 20 {
			callers.Go(func() {
				for i := c; i < n; i += 20 {
					q := transfer{fmt.Sprint("a", i%people), fmt.Sprint("a", (i+1+i/people%(people-1))%people), 10 + i%4}
					_, err := transfers.Run(within(t, time.Minute), w.client, fmt.Sprint("t", i), q)
					if errors.Is(err, errClosed) && q.Amount == 13 {
						refused.Add(1)
					} else if err != nil {
						t.Errorf("transfer %d: %v", i, err)
					}
				}
			})
		}

		callers.Wait()
		close(stop)
		killer.Wait()
		total, wrong := 0, 0
		for i := range people {
			a := must[account](t)(read.Ask(within(t, time.Minute), w.client, fmt.Sprint("a", i), struct{}{}))
			total += a.Balance
			for ref, k := range a.Moved {
				if k != 1 {
					wrong++
					t.Errorf("a%d: %s moved money %d times", i, ref, k)
				}
			}
		}

		t.Logf("%d transfers, %d refused, %d owners killed", n, refused.Load(), kills)
		if total != people*1000 || refused.Load() != n/4 || kills == 0 {
			t.Errorf("got %d in all, %d refused, %d kills, want %d and %d", total, refused.Load(), kills, people*1000, n/4)
		}
	})
}

func TestStepsEndWhenTheirShardMoves(t *testing.T) {
	slowtest.Skip(t)
	bubble(t, func(t *testing.T) {
		var mails atomic.Int64
		f := newType("mailer", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
			for range 5 {
				if _, err := workflow.Step(ctx, w, "mail", func(ctx context.Context) (int, error) {
					mails.Add(1)
					select {
					case <-time.After(300 * time.Millisecond):
						return 1, nil
					case <-ctx.Done():
						return 0, ctx.Err()
					}
				}); err != nil {
					return 0, err
				}
			}
			return 5, nil
		})
		w := newWorld(t, 3, nil, f)
		const n = 50
		for i := range n {
			mustStart(within(t, time.Minute), t, f, w.client, fmt.Sprint("m", i), 1)
		}

		for i := range 2 * shards {
			time.Sleep(50 * time.Millisecond) // a step takes 300 ms
			k := placement.Key{Type: "mailer", Shard: i % shards}
			for _, to := range w.Nodes {
				if w.Row(k).State == placement.Running && w.Row(k).Owner != to.ID {
					w.Move(k, to)
					break
				}
			}
		}

		for i := range n {
			if got, err := f.Wait(within(t, time.Minute), w.client, fmt.Sprint("m", i)); got != 5 || err != nil {
				t.Fatal(got, err)
			}
		}

		if mails.Load() != 5*n {
			t.Errorf("got %d mails, want %d", mails.Load(), 5*n)
		}
	})
}

func TestMismatchedCodeBlocksUntilFixed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		program := func(second sharding.Method[posted, int]) *workflow.Type[transfer, int] {
			return newType("transfer", func(ctx context.Context, w *workflow.Run, q transfer) (int, error) {
				if _, err := withdraw.Ask(ctx, w, q.From, posted{q.Amount, w.ID()}); err != nil {
					return 0, err
				}
				if _, err := second.Ask(ctx, w, q.To, posted{q.Amount, w.ID()}); err != nil {
					return 0, err
				}
				return 1, w.Sleep(ctx, time.Minute)
			})
		}
		old, other := program(deposit), program(refund)
		w := newWorld(t, 1, nil, accounts, old)
		fund(t, w.client, "a")
		mustStart(within(t, time.Minute), t, old, w.client, "x", transfer{"a", "b", 10})
		awaitStage(t, old, w.client, "x", workflow.Waiting)
		replace := func(typ *workflow.Type[transfer, int]) {
			next := w.add(accounts, typ)
			w.Stop(w.client)
			w.client = next
		}
		replace(other)
		s := awaitStage(t, other, w.client, "x", workflow.Blocked)
		if !strings.Contains(s.Why, `"account.deposit b" was expected`) || !strings.Contains(s.Why, "account.refund b") {
			t.Errorf("got status %+v, want both steps named", s)
		}
		if got, err := other.Run(within(t, 2*time.Minute), w.client, "y", transfer{"a", "b", 10}); got != 1 || err != nil {
			t.Errorf("one begun by the new program: got %d, %v, want 1", got, err)
		}

		replace(old)
		if got, err := old.Wait(within(t, time.Minute), w.client, "x"); got != 1 || err != nil {
			t.Errorf("under the old program: got %d, %v, want 1", got, err)
		}
		wantBalance(t, w.client, "b", 20)
	})
}
