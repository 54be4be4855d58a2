package holdfasttest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime/debug"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// The mistakes that users make most, each in a program of its own. A mistake must be
// found within so many runs.
const mistakeRuns = 200

// soundRuns is how often the same program without the mistake must pass: once, or as
// HOLDFAST_TEST_SOUND_RUNS says.
func soundRuns() uint64 {
	if n, err := strconv.ParseUint(os.Getenv("HOLDFAST_TEST_SOUND_RUNS"), 10, 32); err == nil {
		return n
	}
	return 1
}

func TestTypicalMistakesAreFound(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(5)
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent)) // as Run does
	for _, tt := range []struct {
		name string
		// program makes a program afresh, with the mistake or without.
		program func(mistake bool) ([]sharding.Entity, func(c *Cluster))
		// first is the seed that the search begins with: at present it finds the mistake.
		first uint64
	}{
		{"a command changes the state", hall, 1},
		{"a counter outside of the entity", tickets, 3},
		{"a repeat without a command id", payments, 3},
		{"an effect that is taken for certain", orders, 7},
		{"a reminder that is not taken away", invoices, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			sample.Select(t)
			run := func(seed uint64, mistake bool) string {
				entities, f := tt.program(mistake)
				return runOnce(t, Config{Entities: entities}.withDefaults(), seed, f)
			}
			for seed := range soundRuns() {
				if failure := run(seed+1, false); failure != "" {
					t.Fatalf("the program without the mistake fails with seed %d: %s", seed+1, failure)
				}
			}

			for seed := range uint64(mistakeRuns) {
				if failure := run(tt.first+seed, true); failure != "" {
					t.Logf("found with seed %d", tt.first+seed)
					return
				}
			}
			t.Errorf("not found in %d runs", mistakeRuns)
		})
	}
}

// insist calls until it succeeds, is refused, or the run ends.
func insist[Q, R any](ctx context.Context, c *Cluster, m sharding.Method[Q, R], id string, q Q) (R, error) {
	for {
		r, err := m.Ask(ctx, c, id, q)
		if err == nil || sharding.CodeOf(err) == sharding.Rejected || ctx.Err() != nil {
			return r, err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

type booking struct {
	Seat, By string
	Paid     int
}

var (
	errTaken = sharding.Reject("taken")
	errPrice = sharding.Reject("not-enough-money")
)

// hall sells seats. The mistake: it notes the guest before it looks at the money.
func hall(mistake bool) ([]sharding.Entity, func(c *Cluster)) {
	type state struct{ Seats map[string]string }
	typ := persistence.NewType("hall", func(s state, e booking) state {
		seats := map[string]string{e.Seat: e.By}
		maps.Copy(seats, s.Seats)
		return state{seats}
	})
	book := persistence.Handle(typ, "book", func(s state, q booking) ([]booking, error) {
		if s.Seats[q.Seat] != "" {
			return nil, errTaken
		}
		if mistake && s.Seats != nil {
			s.Seats[q.Seat] = q.By
		}
		if q.Paid < 10 {
			return nil, errPrice
		}
		return []booking{q}, nil
	}, func(s state) int { return len(s.Seats) })
	return []sharding.Entity{typ}, func(c *Cluster) {
		for i, paid := range []int{10, 5, 10} {
			ctx := sharding.CommandID(c.Context(), fmt.Sprint(i))
			_, err := insist(ctx, c, book, "h", booking{fmt.Sprint("seat ", (i+1)/2), fmt.Sprint("guest ", i), paid})
			if want := paid < 10; errors.Is(err, errPrice) != want || (!want && err != nil) {
				c.Errorf("guest %d pays %d: got %v", i, paid, err)
			}
		}
	}
}

// tickets have the numbers 1, 2, 3 and so on. The mistake: a variable counts them.
func tickets(mistake bool) ([]sharding.Entity, func(c *Cluster)) {
	var last atomic.Int64
	typ := persistence.NewType("tickets", func(_, number int64) int64 { return number })
	issue := persistence.Handle(typ, "issue", func(n int64, _ struct{}) ([]int64, error) {
		if mistake {
			return []int64{last.Add(1)}, nil
		}
		return []int64{n + 1}, nil
	}, func(n int64) int64 { return n })
	return []sharding.Entity{typ}, func(c *Cluster) {
		c.Go(func(ctx context.Context) {
			for i := range int64(60) {
				if n, err := insist(sharding.CommandID(ctx, fmt.Sprint(i)), c, issue, "t", struct{}{}); err != nil || n != i+1 {
					c.Fatalf("got ticket %d, %v, want %d", n, err, i+1)
				}
				time.Sleep(250 * time.Millisecond)
			}
		})
		c.Hurt(20 * time.Second)
		c.Heal()
	}
}

// payments are made once each. The mistake: who gets no answer pays again, as if for
// the first time.
func payments(mistake bool) ([]sharding.Entity, func(c *Cluster)) {
	typ, add := counters()
	return []sharding.Entity{typ}, func(c *Cluster) {
		const payers, times = 4, 50
		left := make(chan struct{}, payers)
		for payer := range payers {
			c.Go(func(ctx context.Context) {
				for i := range times {
					if mistake {
						_, _ = insist(ctx, c, add, "account", 1)
					} else {
						_, _ = insist(sharding.CommandID(ctx, fmt.Sprint(payer, "/", i)), c, add, "account", 1)
					}
					time.Sleep(250 * time.Millisecond)
				}
				left <- struct{}{}
			})
		}

		c.Hurt(20 * time.Second)
		c.Heal()
		for range payers {
			<-left
		}
		if got, err := insist(c.Context(), c, add, "account", 0); err != nil || got != payers*times {
			c.Errorf("got %d, %v, want %d", got, err, payers*times)
		}
	}
}

// orders are told to the store room once each. The mistake: an effect does it.
func orders(mistake bool) ([]sharding.Entity, func(c *Cluster)) {
	type state struct{ Waits time.Time }
	room, add := counters()
	typ := persistence.NewType("order", func(_ state, at time.Time) state { return state{at} })
	place := persistence.HandleResult(typ, "place", func(_ context.Context, r persistence.Result[state], _ struct{}) ([]time.Time, error) {
		return []time.Time{r.Now}, nil
	}, func(persistence.Result[state]) int { return 0 })
	if mistake {
		persistence.Effect(typ, func(ctx context.Context, r persistence.Result[state], _ []time.Time) {
			_, _ = add.Ask(sharding.CommandID(ctx, r.ID), sharding.RouterOf(ctx), "room", 1)
		})
	} else {
		persistence.Remind(typ, func(s state) []persistence.Reminder {
			if s.Waits.IsZero() {
				return nil
			}
			return []persistence.Reminder{{Name: "tell", Due: s.Waits}}
		}, func(ctx context.Context, r persistence.Result[state], rem persistence.Reminder) ([]time.Time, error) {
			_, err := add.Ask(sharding.CommandID(ctx, rem.CommandID("order", r.ID, "tell")), sharding.RouterOf(ctx), "room", 1)
			return []time.Time{{}}, err
		})
	}

	return []sharding.Entity{room, typ}, func(c *Cluster) {
		const customers, each = 4, 40
		for customer := range customers {
			c.Go(func(ctx context.Context) {
				for i := range each {
					id := fmt.Sprint(customer, "-", i)
					if _, err := insist(sharding.CommandID(ctx, id), c, place, id, struct{}{}); err != nil {
						c.Errorf("order %s: %v", id, err)
					}
					time.Sleep(250 * time.Millisecond)
				}
			})
		}

		c.Hurt(20 * time.Second)
		c.Heal()
		time.Sleep(2 * time.Minute) // reminders that have failed are tried again within one
		if got, err := insist(c.Context(), c, add, "room", 0); err != nil || got != customers*each {
			c.Errorf("the store room knows %d orders, %v, want %d", got, err, customers*each)
		}
	}
}

// invoices remind their customer once. The mistake: the reminder stays.
func invoices(mistake bool) ([]sharding.Entity, func(c *Cluster)) {
	type state struct {
		Due  time.Time
		Sent int
	}
	typ := persistence.NewType("invoice", func(s state, due time.Time) state {
		if !due.IsZero() {
			return state{Due: due}
		}
		if !mistake {
			s.Due = time.Time{}
		}
		s.Sent++
		return s
	})
	issue := persistence.HandleResult(typ, "issue", func(_ context.Context, r persistence.Result[state], after time.Duration) ([]time.Time, error) {
		return []time.Time{r.Now.Add(after)}, nil
	}, func(persistence.Result[state]) int { return 0 })
	sent := persistence.Query(typ, "sent", func(s state, _ struct{}) (int, error) { return s.Sent, nil })
	persistence.Remind(typ, func(s state) []persistence.Reminder {
		if s.Due.IsZero() {
			return nil
		}
		return []persistence.Reminder{{Name: "remind", Due: s.Due}}
	}, func(context.Context, persistence.Result[state], persistence.Reminder) ([]time.Time, error) {
		return []time.Time{{}}, nil
	})
	return []sharding.Entity{typ}, func(c *Cluster) {
		if _, err := insist(sharding.CommandID(c.Context(), "issue"), c, issue, "i", 10*time.Second); err != nil {
			c.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		c.Kill(0)
		time.Sleep(time.Minute)
		if got, err := insist(c.Context(), c, sent, "i", struct{}{}); err != nil || got != 1 {
			c.Errorf("got %d reminders, %v, want 1", got, err)
		}
	}
}
