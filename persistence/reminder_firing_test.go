package persistence_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// untilNextPeriod returns the time until firings get a new numbering.
func untilNextPeriod() time.Duration {
	const period = journal.KeepFor / 2
	return period - time.Duration(time.Now().UnixNano())%period
}

// lookupCounter counts the reads of command records, which no store groups.
type lookupCounter struct {
	journal.Journal

	lookups atomic.Int64
}

func (s *lookupCounter) Unwrap() journal.Journal { return s.Journal }

func (s *lookupCounter) Command(ctx context.Context, stream journal.Stream, id string) (journal.Command, bool, error) {
	s.lookups.Add(1)
	return s.Journal.Command(ctx, stream, id)
}

func TestOverdueReminderNeedsOneLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, store := newOrders(), &lookupCounter{Journal: memory.New()}
		pass(untilNextPeriod() + 2*time.Hour)
		c, nodes := newCluster(t, o, store, store)
		c.assign(nodes[0])
		const entities = 100
		for i := range entities {
			o.mustRemindIn(t, nodes[0], fmt.Sprint("e", i), time.Minute)
		}

		c.drop(nodes[0])
		pass(2 * time.Minute)
		store.lookups.Store(0)
		c.assign(nodes[1])
		pass(time.Minute)

		if fired, lookups := o.attempts(), store.lookups.Load(); fired != entities || lookups != entities {
			t.Errorf("got %d firings and %d lookups, want %d of each", fired, lookups, entities)
		}
	})
}

// A firing keeps its key if another node retries it in the next period, and is then finished: an equal reminder gets
// another key.
func TestFiringIsRetriedInNextPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, store := &orders{Type: persistence.NewType("account", Order.Apply)}, memory.New()
		o.Shards = 1
		remindAt := persistence.Handle(o.Type, "remind-at", func(_ Order, due time.Time) ([]OrderEvent, error) {
			return []OrderEvent{{Due: due}}, nil
		}, func(Order) struct{} { return struct{}{} })

		boundary := time.Now().Add(untilNextPeriod())
		var keys []string
		persistence.Remind(o.Type, Order.Reminders,
			func(ctx context.Context, _ persistence.Result[Order], rem persistence.Reminder) ([]OrderEvent, error) {
				o.mu.Lock()
				defer o.mu.Unlock()
				keys = append(keys, sharding.Key(ctx))
				if time.Now().Before(boundary) {
					return nil, errBroken
				}
				return []OrderEvent{{Done: rem.Name}}, nil
			})

		pass(time.Until(boundary) - time.Minute)
		c, nodes := newCluster(t, o, store, store)
		c.assign(nodes[0])
		due := boundary.Add(-30 * time.Second)
		fire := func(n sharding.Router, wait time.Duration) {
			if _, err := remindAt.Ask(withinAMinute(t), n, "a", due); err != nil {
				t.Fatal(err)
			}
			pass(wait)
		}

		fire(nodes[0], 45*time.Second)
		c.drop(nodes[0])
		pass(2 * time.Hour)
		c.assign(nodes[1])
		pass(time.Minute)
		fire(nodes[1], time.Minute)

		o.mu.Lock()
		defer o.mu.Unlock()
		if done := o.stored(t, store, "a"); len(done) != 2 || len(keys) < 3 {
			t.Fatalf("got %v after %d runs, want two firings after at least three", done, len(keys))
		}
		first, second := slices.Compact(slices.Clone(keys[:len(keys)-1])), keys[len(keys)-1]
		if len(first) != 1 || first[0] == "" || first[0] == second {
			t.Errorf("got the keys %q, want the last one to be the only different one", keys)
		}
	})
}
