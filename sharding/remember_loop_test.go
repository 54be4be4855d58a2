package sharding_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// resident is an entity that notes its starts and stops.
type resident struct {
	log *residentLog
	id  string
}

type residentLog struct {
	mu       sync.Mutex
	starts   map[string]int
	inMemory map[string]int
	refuse   map[string]bool
}

func (r *resident) Start(_ context.Context, a *sharding.Activation) error {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	r.id = a.ID
	l.starts[a.ID]++
	l.inMemory[a.ID]++
	if l.refuse[a.ID] {
		return errors.New("not today")
	}
	return nil
}

func (r *resident) Handle(_ context.Context, c *sharding.Call) (any, error) {
	if c.Request == 13 {
		return nil, sharding.ErrStop
	}
	return c.Request, nil
}

func (r *resident) Stop(context.Context) {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	r.log.inMemory[r.id]--
}

func (l *residentLog) count(id string) (starts, inMemory int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.starts[id], l.inMemory[id]
}

// residentType has one shard and the residents that load gives.
func residentType(l *residentLog, load func(context.Context, sharding.LocalShard) ([]string, error)) (*definition, sharding.Method[int, int]) {
	l.starts, l.inMemory, l.refuse = map[string]int{}, map[string]int{}, map[string]bool{}
	typ := &definition{Name: "resident", Shards: 1, PassivateAfter: -1, Residents: load, New: func() sharding.Behavior { return &resident{log: l} }}
	return typ, addMethod[int, int](typ, "echo")
}

func TestResidentsAreInMemoryWhereTheirShardIsServed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var l residentLog
		ids := []string{"x", "y", "z"}
		loads := 0
		typ, _ := residentType(&l, func(_ context.Context, s sharding.LocalShard) ([]string, error) {
			loads++
			if s.Shard != 0 || s.Epoch == 0 {
				t.Errorf("got %+v, want shard 0 with its epoch", s)
			}
			return ids, nil
		})
		w := ownerless(t, 2, nil, typ)
		key := placement.Key{Type: "resident"}
		for i, n := range w.Nodes {
			w.Assign(key, n)
			elapse(100 * time.Millisecond)
			synctest.Wait()
			for _, id := range ids {
				if starts, inMemory := l.count(id); starts != i+1 || inMemory != 1 {
					t.Errorf("entity %s on node %d: got %d starts and %d in memory, want %d and 1", id, i, starts, inMemory, i+1)
				}
			}
			w.Expire(n)
			elapse(100 * time.Millisecond)
		}

		if loads != 2 {
			t.Errorf("got %d look-ups, want one for each assignment", loads)
		}
	})
}

func TestFailedResidentLookupIsRetried(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var l residentLog
		var at []time.Time
		typ, _ := residentType(&l, func(context.Context, sharding.LocalShard) ([]string, error) {
			at = append(at, time.Now())
			switch len(at) {
			case 1:
				return nil, errors.New("store is away")
			case 2:
				panic("store is broken")
			}
			return []string{"x"}, nil
		})
		newWorld(t, 1, nil, typ)
		elapse(10 * time.Second)
		synctest.Wait()
		if _, inMemory := l.count("x"); inMemory != 1 || len(at) != 3 {
			t.Fatalf("got %d in memory after %d look-ups, want 1 after 3", inMemory, len(at))
		}
		if first, second := at[1].Sub(at[0]), at[2].Sub(at[1]); first < 500*time.Millisecond || first > time.Second || second < time.Second || second > 2*time.Second {
			t.Errorf("got waits of %v and %v, want up to 1 s and 2 s", first, second)
		}
	})
}

func TestEvictedResidentRestarts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var l residentLog
		typ, echo := residentType(&l, func(context.Context, sharding.LocalShard) ([]string, error) { return []string{"x"}, nil })
		w := newWorld(t, 1, nil, typ)
		elapse(time.Millisecond)
		for i := range 3 {
			shardtest.MustAsk(within(t, time.Second), t, echo, w.Nodes[0], "x", 13)
			synctest.Wait()
			if _, inMemory := l.count("x"); inMemory != 0 {
				t.Errorf("stop %d: got it in memory, want it dropped", i)
			}
			elapse(time.Second)
			synctest.Wait()
			if starts, inMemory := l.count("x"); starts != i+2 || inMemory != 1 {
				t.Errorf("stop %d: got %d starts and %d in memory, want %d and 1", i, starts, inMemory, i+2)
			}
		}

		// What is no resident is not.
		shardtest.MustAsk(within(t, time.Second), t, echo, w.Nodes[0], "guest", 13)
		elapse(time.Minute)
		if starts, inMemory := l.count("guest"); starts != 1 || inMemory != 0 {
			t.Errorf("got %d starts and %d in memory of a guest, want 1 and 0", starts, inMemory)
		}
	})
}

func TestFailingResidentIsRetriedIndependently(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var l residentLog
		typ, _ := residentType(&l, func(context.Context, sharding.LocalShard) ([]string, error) { return []string{"bad", "good"}, nil })
		l.refuse["bad"] = true
		newWorld(t, 1, nil, typ)
		elapse(time.Millisecond)
		synctest.Wait()
		if _, inMemory := l.count("good"); inMemory != 1 {
			t.Errorf("got %d in memory, want the good one at once", inMemory)
		}

		elapse(10 * time.Minute)
		if starts, _ := l.count("bad"); starts < 10 || starts > 30 {
			t.Errorf("got %d starts in 10 minutes, want one about every minute in the end", starts)
		}
		l.mu.Lock()
		l.refuse["bad"] = false
		l.mu.Unlock()

		elapse(time.Minute)
		synctest.Wait()
		if _, inMemory := l.count("bad"); inMemory != 1 {
			t.Errorf("got %d in memory, want it started", inMemory)
		}
	})
}

func TestCustomShardOfPlacesEntities(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var l residentLog
		typ, echo := residentType(&l, nil)
		typ.Shards = 3
		typ.ShardOf = func(id string) (int, error) {
			if i := slices.Index([]string{"a", "b", "c", "out"}, id); i >= 0 {
				return i, nil
			}
			return 0, errors.New("no such place")
		}
		w := newWorld(t, 2, nil, typ)
		for _, id := range []string{"a", "b", "c"} {
			if got, err := echo.Ask(within(t, time.Second), w.Nodes[0], id, 7); err != nil || got != 7 {
				t.Errorf("entity %s: got %d, %v, want 7", id, got, err)
			}
		}

		for _, id := range []string{"x", "out"} {
			_, err := echo.Ask(within(t, time.Second), w.Nodes[0], id, 7)
			wantCode(t, err, sharding.Malformed)
			if err == nil || !strings.Contains(err.Error(), "resident") {
				t.Errorf("entity %s: got %v, want the type's name in it", id, err)
			}
		}
	})
}
