package persistence_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// entry sets the time of a named reminder. A zero time removes it.
type entry struct {
	Name string
	Due  time.Time
}

// agenda is a type whose entities have named reminders. It records when their function runs.
type agenda struct {
	*persistence.Type[map[string]time.Time, entry]
	set sharding.Method[entry, int]

	mu    sync.Mutex
	calls map[string][]time.Time // by entity ID and name
}

// newAgenda returns a type whose reminders are due lead before their entries. If fire is nil, the
// type has no reminders. Otherwise fire returns the next time of the reminder.
func newAgenda(shards int, lead time.Duration, fire func(ctx context.Context, name string) (time.Time, error)) *agenda {
	a := &agenda{calls: map[string][]time.Time{}, Type: persistence.NewType("account", func(old map[string]time.Time, e entry) map[string]time.Time {
		all := map[string]time.Time{}
		maps.Copy(all, old)
		all[e.Name] = e.Due
		if e.Due.IsZero() {
			delete(all, e.Name)
		}
		return all
	})}
	a.Shards = shards
	a.set = persistence.Handle(a.Type, "set", func(_ map[string]time.Time, e entry) ([]entry, error) { return []entry{e}, nil }, func(all map[string]time.Time) int { return len(all) })
	if fire == nil {
		return a
	}

	persistence.Remind(a.Type, func(all map[string]time.Time) (pending []persistence.Reminder) {
		for name, due := range all {
			pending = append(pending, persistence.Reminder{Name: name, Due: due.Add(-lead)})
		}
		return pending
	}, func(ctx context.Context, r persistence.Result[map[string]time.Time], rem persistence.Reminder) ([]entry, error) {
		a.mu.Lock()
		a.calls[r.ID+"/"+rem.Name] = append(a.calls[r.ID+"/"+rem.Name], r.Now)
		a.mu.Unlock()
		next, err := fire(ctx, rem.Name)
		return []entry{{rem.Name, next}}, err
	})
	return a
}

func (a *agenda) callsOf(id, name string) []time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.calls[id+"/"+name]
}

func (a *agenda) setIn(t *testing.T, r sharding.Router, id, name string, in time.Duration) time.Time {
	t.Helper()
	due := time.Now().Add(in).UTC()
	shardtest.MustAsk(withinAMinute(t), t, a.set, r, id, entry{name, due})
	return due
}

func TestFailingReminderDoesNotDelayOthers(t *testing.T) {
	for name, test := range map[string]struct {
		fail func(context.Context) error
		late time.Duration
	}{
		"error":     {func(context.Context) error { return errors.New("no such mailbox") }, 50 * time.Millisecond},
		"rejection": {func(context.Context) error { return sharding.Reject("no") }, 50 * time.Millisecond},
		"panic":     {func(context.Context) error { panic("no") }, 50 * time.Millisecond},
		"timeout":   {func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, 11 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newAgenda(1, 0, func(ctx context.Context, name string) (time.Time, error) {
					if name == "broken" {
						return time.Time{}, test.fail(ctx)
					}
					return time.Time{}, nil
				})
				node := shardtest.New(t, 1, a.BindStore(memory.New(), persistence.BindOptions{})).Nodes[0]
				a.setIn(t, node, "1", "broken", time.Second)
				due := map[string]time.Time{"early": a.setIn(t, node, "1", "early", 5*time.Minute)}
				pass(10 * time.Minute)
				for i := range 3 { // at different points of the backoff
					name := fmt.Sprint("added ", i)
					due[name] = a.setIn(t, node, "1", name, 2*time.Second)
					pass(25 * time.Second)
				}

				for name, want := range due {
					if got := a.callsOf("1", name); len(got) != 1 || got[0].Sub(want) > test.late {
						t.Errorf("reminder %q ran at %v, want once at %v", name, got, want)
					}
				}

				if n := len(a.callsOf("1", "broken")); n < 10 || n > 20 {
					t.Errorf("got %d attempts of the failing reminder, want 10 to 20", n)
				}
				if got := node.BackgroundFailures()["account"]; len(got) != 1 || got[0].ID != "1" || got[0].Attempts < 10 {
					t.Errorf("got failures %+v, want those of entity 1", got)
				}

				shardtest.MustAsk(withinAMinute(t), t, a.set, node, "1", entry{Name: "broken"})
				pass(time.Minute)
				if len(node.BackgroundFailures()["account"]) > 0 {
					t.Error("the failure is still reported after its reminder was removed")
				}
			})
		})
	}
}

func TestOverloadDelaysAllShardsEqually(t *testing.T) {
	slowtest.Long(t)
	synctest.Test(t, func(t *testing.T) {
		a := newAgenda(20, 0, func(context.Context, string) (time.Time, error) {
			shardtest.Elapse(200 * time.Millisecond)
			return time.Now().UTC(), nil
		})
		node := shardtest.New(t, 1, a.BindStore(memory.New(), persistence.BindOptions{})).Nodes[0]
		const entities = 400
		for i := range entities {
			a.setIn(t, node, fmt.Sprint(i), "poll", time.Second)
		}
		pass(40 * time.Second)
		for i := range entities {
			if len(a.callsOf(fmt.Sprint(i), "poll")) == 0 {
				t.Fatalf("the reminder of entity %d never ran", i)
			}
		}
	})
}

func TestStoredEntitiesGetNewReminders(t *testing.T) {
	slowtest.Skip(t)
	done := func(context.Context, string) (time.Time, error) { return time.Time{}, nil }
	for name, test := range map[string]struct {
		old  *agenda
		skip bool
	}{
		"added":         {old: newAgenda(1, 0, nil)},
		"moved earlier": {old: newAgenda(1, 0, done)},
		"scan disabled": {old: newAgenda(1, 0, done), skip: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store, next := memory.New(), newAgenda(1, 50*time.Minute, done)
				next.SkipReminderScan = test.skip
				c, nodes := newCluster(t, test.old, store)
				c.assign(nodes[0])
				const entities = 1100 // more than one page
				for i := range entities {
					test.old.setIn(t, nodes[0], fmt.Sprint(i), "end", time.Hour)
				}

				began := time.Now() // the scan's delay may start before move returns
				c.move(c.Start(shardtest.Setup{Entities: []sharding.Entity{next.BindStore(store, persistence.BindOptions{})}}))
				pass(35*time.Second - time.Since(began))
				if n := c.Entities("account"); n > 501 { // one at each end of the interval
					t.Errorf("the scan started %d entities in 5 seconds, want at most 501", n)
				}

				pass(10 * time.Minute)
				for i := range entities {
					if ran := len(next.callsOf(fmt.Sprint(i), "end")) == 1; ran == test.skip {
						t.Fatalf("the reminder of entity %d ran: %v, want %v", i, ran, !test.skip)
					}
				}
			})
		})
	}
}
