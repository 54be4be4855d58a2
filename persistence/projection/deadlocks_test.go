package projection_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// deadlockError imitates the error of a driver for PostgreSQL.
type deadlockError struct{}

func (deadlockError) Error() string    { return "deadlock detected" }
func (deadlockError) SQLState() string { return "40P01" }

// contendedView is a view with concurrent transactions whose handler can deadlock. It must be used in a bubble.
type contendedView struct {
	*ledger

	// cost is the time of a transaction that does not deadlock.
	cost time.Duration
	// deadlocksIf is called with the number of the transaction, and the number of others that are running.
	deadlocksIf func(number, others int) bool
	// hangs is an entity whose handler blocks for 20 seconds.
	hangs   string
	timeout time.Duration

	mu                          sync.Mutex
	started, running, deadlocks int
	handled                     map[string]uint64
	log                         bytes.Buffer
}

// Write receives the log.
func (v *contendedView) Write(p []byte) (int, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.log.Write(p)
}

func (v *contendedView) handleAll(ctx context.Context, tx *projection.Effects, events []projection.Envelope[Deposited]) error {
	v.mu.Lock()
	cost, err := v.cost, error(nil)
	if events[0].Entity == v.hangs {
		cost = 20 * time.Second
	} else if v.deadlocksIf(v.started, v.running) {
		cost, err = time.Second, deadlockError{}
		v.deadlocks++
	}
	v.started, v.running = v.started+1, v.running+1
	v.mu.Unlock()

	wait.Sleep(ctx, cost)

	v.mu.Lock()
	v.running--
	v.mu.Unlock()
	*tx = append(*tx, func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		for _, e := range events {
			v.handled[e.Entity]++
			if v.handled[e.Entity] != e.Seq {
				v.t.Errorf("%s: got event %d as number %d", e.Entity, e.Seq, v.handled[e.Entity])
			}
		}
	})
	return err
}

// build stores perSlice events in each slice, and returns the time that the view needs for them.
func (v *contendedView) build(t *testing.T, perSlice int) time.Duration {
	t.Helper()
	v.ledger, v.handled = newLedger(t, memory.New()), map[string]uint64{}
	for slice := range journal.Slices {
		id := inSlice(slice)
		for range perSlice {
			v.deposit(id, 1)
		}
	}

	began := time.Now()
	p := start(t, bind(t, projection.Config[Deposited, *projection.Effects]{
		Name: "totals", Source: v.typ, View: projection.NewConcurrentView(v.store),
		HandleAll: v.handleAll, Batch: 2, Timeout: v.timeout,
	}, v.store, persistence.BindOptions{Logger: slog.New(slog.NewTextHandler(v, nil))}), process(0, 1, 1))
	defer p.end(t)

	for ; v.total() < journal.Slices*perSlice; time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > 10*time.Minute {
			t.Fatalf("got %d of %d events", v.total(), journal.Slices*perSlice)
		}
	}
	return time.Since(began)
}

func (v *contendedView) total() (sum int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, n := range v.handled {
		sum += int(n)
	}
	return sum
}

func (v *contendedView) warnings() int {
	return strings.Count(v.log.String(), "set Processes and Parallel to 1")
}

func ifConcurrent(_, others int) bool { return others > 0 }

// The build takes longer than one period of taking turns. The wait for a turn exceeds Timeout, but fails no event.
func TestDeadlockedViewTakesTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &contendedView{cost: 200 * time.Millisecond, deadlocksIf: ifConcurrent, timeout: 2 * time.Second}
		took := v.build(t, 12)

		if serial := journal.Slices * 6 * v.cost; took > serial*3/2 {
			t.Errorf("the build took %v with %d deadlocks, want at most 1.5 times %v", took, v.deadlocks, serial)
		}
		if got := v.warnings(); got != 1 {
			t.Errorf("got %d warnings about the settings, want 1", got)
		}
		if log := v.log.String(); strings.Contains(log, "Timeout") || strings.Contains(log, "deadline") {
			t.Errorf("an event has timed out:\n%s", log)
		}
	})
}

func TestRareDeadlocksKeepConcurrency(t *testing.T) {
	for _, inARow := range []int{0, 1, 5} {
		t.Run(fmt.Sprint(inARow, " in a row"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := &contendedView{cost: 200 * time.Millisecond}
				concurrent := 0
				v.deadlocksIf = func(number, others int) bool {
					concurrent += min(others, 1)
					return number%100 >= 100-inARow
				}
				v.build(t, 20)

				if concurrent < v.started*3/4 || v.warnings() > 0 {
					t.Errorf("got %d concurrent transactions of %d and %d warnings, want most and none", concurrent, v.started, v.warnings())
				}
				if v.deadlocks < 6*inARow {
					t.Errorf("got %d deadlocks, want at least %d", v.deadlocks, 6*inARow)
				}
			})
		})
	}
}

// A handler that hangs while transactions take turns delays the other slices only once.
func TestHangingHandlerLosesItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &contendedView{cost: 10 * time.Millisecond, hangs: inSlice(journal.Slices - 1)}
		v.deadlocksIf = func(number, _ int) bool { return number < journal.Slices-1 }
		others := make(chan int)
		time.AfterFunc(10*time.Second, func() { others <- v.total() })
		v.build(t, 2)

		if got, want := <-others, 2*(journal.Slices-1); got != want || v.warnings() != 1 {
			t.Errorf("got %d events after 10 s and %d warnings, want %d and 1", got, v.warnings(), want)
		}
	})
}
