package persistence_test

import (
	"context"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// stock is a state that Apply changes in place, as it may.
type stock struct {
	Parts map[string]int
	Names []string
}

type delivery struct {
	Part string
	Tags []string
}

func (s stock) apply(d delivery) stock {
	if s.Parts == nil {
		s.Parts = map[string]int{}
	}
	s.Parts[d.Part]++
	s.Names = append(s.Names, d.Part)
	if len(s.Names) > 1 {
		s.Names[0] = d.Part
	}
	d.Tags[0] += "!"
	return s
}

var errNoPart = sharding.Reject("no-part")

// warehouse has the stock "a", and notes the effects of its commands.
type warehouse struct {
	t       *testing.T
	store   *held
	nodes   []*shardtest.Node
	deliver sharding.Method[string, uint64]

	// exits: an effect ends the entity's goroutine, and the effects behind it never come.
	exits bool

	mu   sync.Mutex
	told []string
}

// newWarehouse calls then in each effect.
func newWarehouse(t *testing.T, then func(ctx context.Context, part string)) *warehouse {
	t.Helper()
	w := &warehouse{t: t, store: &held{Journal: memory.New()}}
	w.store.hold()()
	typ := persistence.NewType("account", stock.apply)
	typ.Shards = 1
	w.deliver = persistence.HandlePure(typ, "deliver", func(_ persistence.Result[stock], part string) ([]delivery, error) {
		if part == "" {
			return nil, errNoPart
		}
		return []delivery{{part, []string{"new"}}, {part, []string{"second"}}}, nil
	}, func(r persistence.Result[stock]) uint64 { return r.Seq })
	persistence.Effect(typ, func(ctx context.Context, r persistence.Result[stock], events []delivery) {
		page, err := w.store.Read(ctx, journal.Stream{Shard: journal.Shard{Type: "account"}, ID: r.ID}, 0, 0)
		if err != nil || uint64(len(page.Events)) < r.Seq {
			t.Errorf("got an effect of event %d, and %d events in the store, %v", r.Seq, len(page.Events), err)
		}
		w.mu.Lock()
		w.told = append(w.told, fmt.Sprint(r.Seq, r.State, len(events), events[0].Part))
		w.mu.Unlock()
		if then != nil {
			then(ctx, events[0].Part)
		}
	})
	c, nodes := newCluster(t, typ, w.store, memory.New())
	c.assign(nodes[0])
	w.nodes = nodes
	return w
}

// send sends a command, and checks that its effect comes before its reply.
func (w *warehouse) send(from int, part string) string {
	seq, err := w.deliver.Ask(sharding.CommandID(withinAMinute(w.t), "order "+part), w.nodes[from], "a", part)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil && !w.exits && !slices.ContainsFunc(w.told, func(told string) bool { return told[:1] == fmt.Sprint(seq)[:1] }) {
		w.t.Errorf("%s: got the reply %d, and only the effects %q", part, seq, w.told)
	}
	return fmt.Sprint(seq, " ", sharding.CodeOf(err))
}

// together sends commands while the entity waits for the store.
func (w *warehouse) together(from int, parts ...string) []string {
	out := make([]string, len(parts))
	release := w.store.hold()
	var wg sync.WaitGroup
	for i, part := range parts {
		wg.Go(func() { out[i] = w.send(from, part) })
		synctest.Wait()
	}
	release()
	wg.Wait()
	return out
}

// The entity is as it was after the effect's own events, although Apply has changed it since.
func TestEffectsOfABatchAreThoseOfOneAfterTheOther(t *testing.T) {
	parts := []string{"b", "c", "", "d", "e", "b"}
	for from := range 2 { // the owner, and over the wire
		synctest.Test(t, func(t *testing.T) {
			one, batch := newWarehouse(t, nil), newWarehouse(t, nil)
			one.send(from, "a")
			batch.send(from, "a")
			var want []string
			for _, part := range parts {
				want = append(want, one.send(from, part))
			}

			batch.store.sizes = nil
			if got := batch.together(from, parts...); !slices.Equal(got, want) {
				t.Errorf("got outcomes %q, want %q", got, want)
			}
			if !slices.Equal(batch.told, one.told) || len(one.told) != 5 {
				t.Errorf("got effects\n%q, want\n%q", batch.told, one.told)
			}
			if want := []int{1, 4}; !reflect.DeepEqual(batch.store.sizes, want) {
				t.Errorf("got writes of %v appends, want %v", batch.store.sizes, want)
			}
		})
	}
}

func TestFailedEffectAffectsOnlyItsCaller(t *testing.T) {
	for name, fail := range map[string]func(){"panic": func() { panic("no") }, "Goexit": runtime.Goexit} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWarehouse(t, func(_ context.Context, part string) {
					if part == "c" {
						fail()
					}
				})
				w.exits = name == "Goexit"
				w.send(0, "a")
				got := w.together(0, "b", "c", "d")
				if want := []string{"4 ", "0 failed", "8 "}; !w.exits && !slices.Equal(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
				if got := w.send(0, "e"); got != "10 " {
					t.Errorf("afterwards: got %q, want event 10", got)
				}
			})
		})
	}
}

// Who waits for a batch waits for all effects before its own.
func TestCommandsWithSlowEffectsAreNotBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWarehouse(t, func(ctx context.Context, _ string) { _ = waitFor(ctx, 100*time.Millisecond) })
		w.send(0, "a")
		w.store.sizes = nil
		w.together(0, "b", "c", "d")
		if want := []int{1, 1, 1}; !reflect.DeepEqual(w.store.sizes, want) {
			t.Errorf("got writes of %v appends, want %v", w.store.sizes, want)
		}
	})
}
