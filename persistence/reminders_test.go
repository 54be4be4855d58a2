package persistence_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/journaltest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// An order that is cancelled when it is not paid in time.
type (
	Order struct {
		Due  time.Time
		Done []string
	}
	OrderEvent struct {
		Due  time.Time `json:"due,omitzero"`
		Done string    `json:"done,omitempty"`
	}
)

func (o Order) Apply(e OrderEvent) Order {
	if e.Done != "" {
		return Order{Done: append(slices.Clip(o.Done), e.Done)}
	}
	o.Due = e.Due
	return o
}

func (o Order) Reminders() []persistence.Reminder {
	if o.Due.IsZero() {
		return nil
	}
	return []persistence.Reminder{{Name: "cancel", Due: o.Due}}
}

// orders counts how its reminders are tried.
type orders struct {
	*persistence.Type[Order, OrderEvent]
	remindIn sharding.Method[time.Duration, struct{}] // negative: no more
	done     sharding.Method[struct{}, []string]

	mu    sync.Mutex
	tried []time.Time
	ids   map[string]int
	fail  int
}

func (o *orders) fire(_ context.Context, r persistence.Result[Order], rem persistence.Reminder) ([]OrderEvent, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.tried = append(o.tried, time.Now())
	o.ids[rem.CommandID("order", r.ID, "")]++
	if o.fail > 0 {
		o.fail--
		return nil, errBroken
	}
	return []OrderEvent{{Done: rem.Name}}, nil
}

func (o *orders) attempts() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.tried)
}

func newOrders() *orders {
	o := &orders{Type: persistence.NewType("account", Order.Apply), ids: map[string]int{}}
	o.Shards = 1
	o.remindIn = persistence.HandleResult(o.Type, "remind-in", func(_ context.Context, r persistence.Result[Order], in time.Duration) ([]OrderEvent, error) {
		if in < 0 {
			return []OrderEvent{{}}, nil
		}
		return []OrderEvent{{Due: r.Now.Add(in)}}, nil
	}, func(persistence.Result[Order]) struct{} { return struct{}{} })
	o.done = persistence.Query(o.Type, "done", func(s Order, _ struct{}) ([]string, error) { return s.Done, nil })
	persistence.Remind(o.Type, Order.Reminders, o.fire)
	return o
}

func (o *orders) mustRemindIn(t *testing.T, r sharding.Router, id string, in time.Duration) {
	t.Helper()
	shardtest.MustAsk(withinAMinute(t), t, o.remindIn, r, id, in)
}

// stored is what an entity has done, as the store has it.
func (o *orders) stored(t *testing.T, store journal.Streams, id string) []string {
	t.Helper()
	r, err := o.Load(t.Context(), store, id)
	if err != nil {
		t.Fatal(err)
	}
	return r.State.Done
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestReminderFiresOnTimeAndOnce(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		o, store := newOrders(), memory.New()
		o.PassivateAfter = time.Second // it is out of memory when it is due
		c, nodes := newCluster(t, o, store)
		c.assign(nodes[0])
		start := time.Now()
		o.mustRemindIn(t, nodes[0], "a", time.Hour)
		o.mustRemindIn(t, nodes[0], "b", 30*time.Minute)
		o.mustRemindIn(t, nodes[0], "c", time.Hour)
		o.mustRemindIn(t, nodes[0], "c", -1)
		o.mustRemindIn(t, nodes[0], "d", time.Minute)
		o.mustRemindIn(t, nodes[0], "d", 2*time.Hour) // put off
		pass(90 * time.Minute)
		for id, want := range map[string]string{"a": "[cancel]", "b": "[cancel]", "c": "[]", "d": "[]"} {
			if got := fmt.Sprint(o.stored(t, store, id)); got != want {
				t.Errorf("after 90 min: entity %s has done %v, want %v", id, got, want)
			}
		}

		pass(3 * time.Hour)
		if got := fmt.Sprint(o.stored(t, store, "d")); got != "[cancel]" {
			t.Errorf("entity d has done %v, want [cancel]", got)
		}
		want := []time.Duration{30 * time.Minute, time.Hour, 2 * time.Hour}
		if len(o.tried) != len(want) {
			t.Fatalf("got %d attempts, want %d", len(o.tried), len(want))
		}

		for i, at := range o.tried {
			if late := at.Sub(start) - want[i]; late < 0 || late > 5*time.Millisecond {
				t.Errorf("attempt %d: got it %v late, want at most 5 ms", i, late)
			}
		}
	})
}

func TestReminderSurvivesFailoverWithoutCaller(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		o, store := newOrders(), memory.New()
		c, nodes := newCluster(t, o, store, store)
		c.assign(nodes[0])
		o.mustRemindIn(t, nodes[0], "soon", time.Minute)
		o.mustRemindIn(t, nodes[0], "later", time.Hour)
		c.drop(nodes[0])
		pass(10 * time.Minute) // nobody has the shard when it is due
		if o.attempts() != 0 {
			t.Fatal("it fired on a node that has not the shard")
		}

		began := time.Now()
		c.assign(nodes[1])
		pass(time.Second)
		if got := o.stored(t, store, "soon"); len(got) != 1 || o.attempts() != 1 {
			t.Fatalf("got %v after %d attempts, want one", got, o.attempts())
		}
		if late := o.tried[0].Sub(began); late > 300*time.Millisecond {
			t.Errorf("the new owner took %v to come to it, want at most 300 ms", late)
		}

		c.drop(nodes[1])
		c.assign(nodes[0])
		pass(time.Hour)
		c.drop(nodes[0])
		c.assign(nodes[1])
		pass(time.Hour)
		if got := o.stored(t, store, "later"); len(got) != 1 || o.attempts() != 2 {
			t.Fatalf("got %v after %d attempts, want one of each entity", got, o.attempts())
		}
	})
}

func TestRemindersSurviveAnotherNumberOfShards(t *testing.T) {
	slowtest.Skip(t)
	for _, numbers := range [][]int{{4, 7, 4}, {24, 3, 24}, {3, 24, 3}} {
		synctest.Test(t, func(t *testing.T) {
			const entities = 40
			store := memory.New()
			for i, n := range numbers {
				o := newOrders()
				o.Shards = n
				if err := journal.RecordOwner(t.Context(), store, "test", map[string]int{"account": n}); err != nil {
					t.Fatal(err)
				}

				w := shardtest.Empty(t)
				w.Generation = uint64(i + 1)
				for range 2 {
					w.Start(shardtest.Setup{Entities: []sharding.Entity{o.BindStore(store, persistence.BindOptions{})}})
				}

				w.Place()
				if i == 0 {
					for e := range entities {
						o.mustRemindIn(t, w.Nodes[0], fmt.Sprint("e", e), time.Duration(e%2+1)*time.Hour)
					}
				} else {
					pass(time.Hour) // half of them are due each time
				}

				if want := min(i, 1) * entities / 2; o.attempts() != want {
					t.Errorf("%v: with %d shards got %d attempts, want %d", numbers, n, o.attempts(), want)
				}
				for _, node := range w.Nodes {
					w.Stop(node)
				}
			}
		})
	}
}

func TestFailingReminderRetriesWithBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, store := newOrders(), memory.New()
		o.fail = 10
		c, nodes := newCluster(t, o, store)
		c.assign(nodes[0])
		o.mustRemindIn(t, nodes[0], "a", 0)
		pass(time.Hour)
		if got := o.stored(t, store, "a"); len(got) != 1 || o.attempts() != 11 {
			t.Fatalf("got %v after %d attempts, want one after 11", got, o.attempts())
		}

		for i := 1; i < len(o.tried); i++ {
			gap, want := o.tried[i].Sub(o.tried[i-1]), min(time.Second<<(i-1), time.Minute)
			if late := gap - want; late < 0 || late > 10*time.Millisecond {
				t.Errorf("attempt %d: got it %v after the one before, want %v", i, gap, want)
			}
		}

		if len(o.ids) != 1 {
			t.Errorf("got %d command ids, want one for all attempts", len(o.ids))
		}
	})
}

func TestReminderIsIndexedBeforeItsEvents(t *testing.T) {
	o := newOrders()
	store := &faulty{Journal: memory.New()}
	n := newNode(t, "node-1", o, store, 1)
	for _, cause := range []error{journal.ErrUnavailable, journal.ErrUnknown, &journal.ConflictError{}} {
		store.fault = failWith(cause) // of the first append, that to the index
		_, err := o.remindIn.Ask(t.Context(), n, "a", time.Hour)
		wantCode(t, err, sharding.Unavailable)
		if r, err := o.Load(t.Context(), store, "a"); err != nil || r.Seq != 0 {
			t.Fatalf("%v: got %+v %v, want no event", cause, r, err)
		}
	}

	shardtest.MustAsk(t.Context(), t, o.remindIn, n, "a", time.Hour)
	before := store.appends
	shardtest.MustAsk(t.Context(), t, o.remindIn, n, "a", 2*time.Hour)
	if store.appends != before+1 {
		t.Errorf("putting off took %d appends, want one", store.appends-before)
	}
	// The shard of the index is fenced like any other.
	if _, err := store.Claim(t.Context(), journal.Shard{Type: "account#reminders"}, 1, 9, "stranger"); err != nil {
		t.Fatal(err)
	}

	_, err := o.remindIn.Ask(t.Context(), n, "b", time.Hour)
	wantCode(t, err, sharding.Unavailable)
	if len(n.stopped) != 1 {
		t.Errorf("got StopShard calls %v, want one", n.stopped)
	}
}

func TestStillPendingReminderWritesNothing(t *testing.T) {
	stubborn := persistence.NewType("stubborn", Order.Apply)
	set := persistence.Handle(stubborn, "set", func(Order, struct{}) ([]OrderEvent, error) {
		return []OrderEvent{{Due: time.Unix(1, 0)}}, nil
	}, func(Order) int { return 0 })
	persistence.Remind(stubborn, Order.Reminders, func(_ context.Context, r persistence.Result[Order], _ persistence.Reminder) ([]OrderEvent, error) {
		return []OrderEvent{{Due: r.State.Due}}, nil
	})
	n := newNode(t, "node-1", stubborn, memory.New(), 1)
	shardtest.MustAsk(t.Context(), t, set, n, "a", struct{}{})
	_, err := n.RouteAsk(t.Context(), "stubborn", "a", n.def.Methods[persistence.RemindMethod], struct{}{})
	wantCode(t, err, sharding.Failed)
	if !contains(err, `"cancel"`, "still pending") || n.live["a"] != nil {
		t.Errorf("got %v, want it to say so and the entity dropped", err)
	}

	for name, state := range map[string]int{"too many": 10_001, "many": 10_000} {
		many := persistence.NewType("many", func(_, e int) int { return e })
		set := persistence.Handle(many, "set", func(_, n int) ([]int, error) { return []int{n}, nil }, func(n int) int { return n })
		persistence.Remind(many, func(n int) []persistence.Reminder {
			out := make([]persistence.Reminder, n)
			for i := range out {
				out[i] = persistence.Reminder{Name: fmt.Sprint(i), Due: time.Now().Add(time.Hour)}
			}
			return out
		}, func(context.Context, persistence.Result[int], persistence.Reminder) ([]int, error) {
			return nil, errors.New("unused")
		})
		_, err := set.Ask(t.Context(), newNode(t, "node-1", many, memory.New(), 1), "a", state)
		if (err != nil) != (state > 10_000) || (err != nil && sharding.MayHaveRun(err)) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestManyOverdueRemindersAreWorkedOffInTurn(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		o, store := newOrders(), memory.New()
		c, nodes := newCluster(t, o, store, store)
		c.assign(nodes[0])
		const entities = 1500 // makes the index be written anew, too
		for i := range entities {
			o.mustRemindIn(t, nodes[0], fmt.Sprint("e", i), time.Hour)
		}

		c.drop(nodes[0])
		pass(2 * time.Hour)
		c.assign(nodes[1])
		pass(time.Minute)
		if got := o.attempts(); got != entities {
			t.Fatalf("got %d attempts, want %d", got, entities)
		}

		for i := range entities {
			if got := o.stored(t, store, fmt.Sprint("e", i)); len(got) != 1 {
				t.Fatalf("entity %d has done %v, want one thing", i, got)
			}
		}

		// The index is empty again, and stays small.
		page, err := store.Read(t.Context(), journal.Stream{Shard: journal.Shard{Type: "account#reminders"}, ID: "index-0"}, 0, 0)
		if err != nil || page.More || page.Forgotten == 0 {
			t.Fatalf("got an index with more %v, forgotten %d, %v; want it written anew", page.More, page.Forgotten, err)
		}

		c.drop(nodes[1])
		c.assign(nodes[0])
		pass(time.Minute)
		if got := o.attempts(); got != entities {
			t.Errorf("the next owner: got %d attempts, want no more than %d", got, entities)
		}
	})
}

func TestRemindersResumeAfterStoreOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, mem := newOrders(), memory.New()
		store := journaltest.NewFaulty(mem, 1)
		c, nodes := newCluster(t, o, store)
		c.assign(nodes[0])
		o.mustRemindIn(t, nodes[0], "a", time.Minute)
		store.Script(away)
		pass(10 * time.Minute)
		if got := o.stored(t, mem, "a"); len(got) != 0 {
			t.Fatalf("got %v from a store that is down", got)
		}
		store.Script()
		pass(2 * time.Minute)
		if got := o.stored(t, mem, "a"); len(got) != 1 {
			t.Fatalf("got %v, want it done once", got)
		}
	})
}

// clocked is orders on nodes whose clock is off.
type clocked struct {
	*orders
	off *atomic.Int64
}

func (c clocked) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	o.Now = func() time.Time { return time.Now().Add(time.Duration(c.off.Load())) }
	return c.orders.BindStore(store, o)
}

func TestReminderFollowsClockChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, store := clocked{newOrders(), new(atomic.Int64)}, memory.New()
		c, nodes := newCluster(t, o, store)
		c.assign(nodes[0])
		done := func() int { return len(o.stored(t, store, "a")) }

		o.mustRemindIn(t, nodes[0], "a", time.Hour)
		o.off.Store(int64(time.Hour)) // ahead
		pass(300 * time.Millisecond)
		if got := done(); got != 1 {
			t.Fatalf("after the clock was set ahead: got it done %d times, want once", got)
		}

		o.mustRemindIn(t, nodes[0], "a", time.Minute)
		o.off.Store(0) // and back
		pass(time.Hour)
		if got := done(); got != 1 {
			t.Fatalf("an hour later by a clock that says less: got it done %d times, want once", got)
		}

		pass(2 * time.Minute)
		if got := done(); got != 2 {
			t.Fatalf("when the clock came to it: got it done %d times, want twice", got)
		}
		o.mustRemindIn(t, nodes[0], "a", -1)
		pass(time.Hour)
		if got := o.attempts(); got != 2 {
			t.Errorf("got %d attempts, want 2", got)
		}
	})
}

func TestBlockedRemindersDoNotDelayOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const dead, fine = 300, 30
		var late []time.Duration
		typ := persistence.NewType("account", Order.Apply)
		typ.Shards = 1
		remindIn := persistence.HandleResult(typ, "remind-in", func(_ context.Context, r persistence.Result[Order], in time.Duration) ([]OrderEvent, error) {
			return []OrderEvent{{Due: r.Now.Add(in)}}, nil
		}, func(persistence.Result[Order]) struct{} { return struct{}{} })
		var mu sync.Mutex
		persistence.Remind(typ, Order.Reminders, func(ctx context.Context, r persistence.Result[Order], rem persistence.Reminder) ([]OrderEvent, error) {
			if r.State.Due.Unix()%2 == 0 { // a customer's server takes the connection and says nothing
				<-ctx.Done()
				return nil, ctx.Err()
			}
			mu.Lock()
			late = append(late, time.Since(rem.Due))
			mu.Unlock()
			return []OrderEvent{{Done: rem.Name}}, nil
		})
		c, nodes := newCluster(t, typ, memory.New())
		c.assign(nodes[0])
		for i := range dead {
			shardtest.MustAsk(withinAMinute(t), t, remindIn, nodes[0], fmt.Sprint("dead", i), 10*time.Second)
		}

		for i := range fine {
			shardtest.MustAsk(withinAMinute(t), t, remindIn, nodes[0], fmt.Sprint("fine", i), time.Duration(11+2*i)*time.Second)
		}
		pass(2 * time.Minute)
		mu.Lock()
		defer mu.Unlock()
		if len(late) != fine || slices.Max(late) > 5*time.Second {
			t.Errorf("got %d reminders, the latest %v late, want %d on time", len(late), slices.Max(append(late, 0)), fine)
		}
	})
}
