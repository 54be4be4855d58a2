package sharding_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/passivation"
)

// strategies are settings under which entities leave memory.
func strategies() map[string]sharding.Settings {
	return map[string]sharding.Settings{
		"idle":          {PassivateAfter: 8 * time.Millisecond},
		"lru":           {PassivateAfter: -1, Passivation: sharding.Passivation{MaxEntities: 3}},
		"segmented-lru": {PassivateAfter: -1, Passivation: sharding.Passivation{MaxEntities: 3, Order: passivation.SegmentedLRU}},
		"w-tinylfu":     {PassivateAfter: -1, Passivation: sharding.Passivation{MaxEntities: 3, Order: passivation.WTinyLFU}},
		"bytes":         {PassivateAfter: -1, Passivation: sharding.Passivation{MaxBytes: 3000}},
		"everything":    {PassivateAfter: 20 * time.Millisecond, Passivation: sharding.Passivation{MaxEntities: 4, MaxBytes: 3000, Order: passivation.WTinyLFU}},
		"asked":         {Passivation: sharding.Passivation{None: true}},
	}
}

// visits is a type whose entities record their calls outside of them.
type visits struct {
	typ   *sharding.Type[int]
	visit sharding.Method[int, int]
	gate  chan struct{}

	mu    sync.Mutex
	seen  map[string][]int
	stops map[string]int
}

// newVisits returns the type; a call with a negative number waits for the gate.
func newVisits(s sharding.Settings) *visits {
	v := &visits{typ: sharding.NewType[int]("visits"), gate: make(chan struct{}), seen: map[string][]int{}, stops: map[string]int{}}
	v.typ.Settings = s
	v.visit = sharding.HandleContext(v.typ, "visit", func(ctx context.Context, id string, calls *int, n int) (int, error) {
		*calls++
		if n < 0 {
			<-v.gate
		}
		v.mu.Lock()
		defer v.mu.Unlock()
		v.seen[id] = append(v.seen[id], n)
		if s.Passivation.None {
			return *calls, sharding.Passivate(ctx)
		}
		return *calls, nil
	})
	sharding.OnStop(v.typ, func(_ context.Context, id string, _ *int) {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.stops[id]++
	})
	return v
}

func (v *visits) of(id string) (seen []int, stops int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Clone(v.seen[id]), v.stops[id]
}

func TestQueuedCallsPreventPassivation(t *testing.T) {
	for name, settings := range strategies() {
		subtest(t, name, func(t *testing.T) {
			v := newVisits(settings)
			v.typ.Shards = 7
			w := newWorld(t, 1, nil, v.typ)
			n := w.Nodes[0]
			ctx := within(t, time.Hour)
			// One call runs, five wait behind it, and there is every reason to leave.
			for _, i := range []int{-1, 1, 2, 3, 4, 5} {
				shardtest.MustTell(ctx, t, v.visit, n, "busy", i)
			}

			for round := range 5 {
				for i := range 20 {
					shardtest.MustAsk(ctx, t, v.visit, n, fmt.Sprint(round, i), 0)
				}
				elapse(time.Second)
			}

			if seen, stops := v.of("busy"); len(seen) != 0 || stops != 0 {
				t.Fatalf("got %v done and %d stops of a busy entity, want none", seen, stops)
			}
			if s := n.Stats()["visits"]; s.Passivated < 50 {
				t.Errorf("got %+v, want most of the idle ones passivated", s)
			}

			close(v.gate)
			synctest.Wait()
			seen, stops := v.of("busy")
			if want := []int{-1, 1, 2, 3, 4, 5}; !slices.Equal(seen, want) {
				t.Errorf("got calls %v, want %v", seen, want)
			}
			if wantStops := map[bool]int{true: 1}[name == "asked"]; stops != wantStops && name != "idle" {
				t.Errorf("got %d stops, want %d", stops, wantStops)
			}

			// When it is idle it leaves as any other that was used as often.
			for i := range 40 {
				shardtest.MustAsk(ctx, t, v.visit, n, fmt.Sprint("after", i/2), 0)
			}
			elapse(time.Second)
			if _, stops := v.of("busy"); stops != 1 && name != "w-tinylfu" {
				t.Errorf("got %d stops of an idle entity, want 1", stops)
			}
		})
	}
}

func TestNoCallIsLostUnderAnyStrategy(t *testing.T) {
	slowtest.Skip(t)
	for name, settings := range strategies() {
		subtest(t, name, func(t *testing.T) {
			v := newVisits(settings)
			v.typ.Shards = 5
			w := newWorld(t, 2, nil, v.typ)
			var wg sync.WaitGroup
			const senders, calls = 6, 200
			for sender := range senders {
				wg.Go(func() {
					rng := rand.New(rand.NewPCG(uint64(sender), 1))
					ctx := within(t, time.Hour)
					next := map[string]int{}
					for range calls {
						id := fmt.Sprintf("%d/%d", sender, rng.IntN(6))
						next[id]++
						if _, err := v.visit.Ask(ctx, w.Nodes[rng.IntN(2)], id, next[id]); err != nil {
							t.Errorf("ask %s: %v", id, err)
						}
						if rng.IntN(3) == 0 {
							elapse(time.Duration(rng.IntN(12)) * time.Millisecond)
						}
					}

					for id, last := range next {
						seen, _ := v.of(id)
						if len(seen) != last || !slices.IsSorted(seen) {
							t.Errorf("%s: got calls %v, want 1 to %d in order", id, seen, last)
						}
					}
				})
			}

			wg.Wait()
			elapse(time.Second)
			for i, n := range w.Nodes {
				s := n.Stats()["visits"]
				if s.Passivated == 0 || s.Started != s.Passivated+uint64(s.Entities) {
					t.Errorf("node %d: got %+v, want some passivated, and every one started to be there or passivated", i, s)
				}
				p := settings.Passivation
				if (p.MaxEntities > 0 && s.Entities > p.MaxEntities) || (p.MaxBytes > 0 && s.Bytes > p.MaxBytes) {
					t.Errorf("node %d: got %+v at rest, want %+v to hold", i, s, p)
				}
			}
		})
	}
}

func TestPassivationLimitSpansShards(t *testing.T) {
	bubble(t, func(t *testing.T) {
		v := newVisits(sharding.Settings{Shards: 500, PassivateAfter: -1, Passivation: sharding.Passivation{MaxEntities: 10}})
		w := newWorld(t, 1, nil, v.typ)
		n := w.Nodes[0]
		ctx := within(t, time.Minute)
		for i := range 100 {
			shardtest.MustAsk(ctx, t, v.visit, n, fmt.Sprint(i), 0)
			shardtest.MustAsk(ctx, t, v.visit, n, "used all the time", 0)
			synctest.Wait()
			if got := n.Stats()["visits"].Entities; got > 10 {
				t.Fatalf("got %d entities in 500 shards, want at most 10", got)
			}
		}

		if s := n.Stats()["visits"]; s.Entities != 10 || s.Evicted != 91 || s.Passivated != 91 {
			t.Errorf("got %+v, want 10 entities and 91 evicted", s)
		}
		for i := 91; i < 100; i++ {
			if calls, err := v.visit.Ask(ctx, n, fmt.Sprint(i), 0); err != nil || calls != 2 {
				t.Errorf("%d: got call %d, %v, want the second call of one of the latest, in memory", i, calls, err)
			}
		}

		if calls, err := v.visit.Ask(ctx, n, "used all the time", 0); err != nil || calls != 101 {
			t.Errorf("got call %d, %v, want 101 for what was used all the time", calls, err)
		}
	})
}

// sack says how large it is.
type sack struct{ bytes int }

func (s *sack) Size() int { return s.bytes }

func TestMaxBytesCountsReportedSizes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ := sharding.NewType[sack]("sack")
		typ.Shards, typ.PassivateAfter, typ.Passivation.MaxBytes = 10, -1, 100_000
		fill := sharding.Handle(typ, "fill", func(s *sack, n int) (int, error) { s.bytes += n; return s.bytes, nil })
		w := newWorld(t, 1, nil, typ)
		n := w.Nodes[0]
		ctx := within(t, time.Minute)
		put := func(id string, bytes int) {
			t.Helper()
			shardtest.MustAsk(ctx, t, fill, n, id, bytes)
			synctest.Wait()
		}
		for i := range 20 {
			put(fmt.Sprint(i), 1000)
		}
		if s := n.Stats()["sack"]; s.Entities != 20 || s.Bytes < 20*1500 || s.Bytes > 20*1600 {
			t.Errorf("got %+v, want 20 entities of a little over 1500 bytes", s)
		}

		put("19", 80_000) // one that grows drives the others out
		if s := n.Stats()["sack"]; s.Entities < 5 || s.Entities > 13 || s.Bytes > 100_000 {
			t.Errorf("got %+v, want as many as there is room for beside a large one", s)
		}
		put("19", -80_000)
		if s := n.Stats()["sack"]; s.Bytes > 20_000 {
			t.Errorf("got %+v, want the room back that it gave up", s)
		}

		put("19", 200_000) // larger than everything
		if s := n.Stats()["sack"]; s.Entities != 0 || s.Bytes != 0 {
			t.Errorf("got %+v, want even the one gone that is over the bound by itself", s)
		}
	})
}

// What entities count for a bound in bytes is at least the memory that they take, and at most twice as much.
func TestSizeEstimateCoversEntityMemory(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const entities = 5_000
		v := newVisits(sharding.Settings{Shards: 10, PassivateAfter: -1, Passivation: sharding.Passivation{MaxBytes: 1 << 30}})
		n := newWorld(t, 1, nil, v.typ).Nodes[0]
		ctx := within(t, time.Hour)
		heap := func() int64 {
			for range 3 { // pools are emptied by the second
				runtime.GC()
			}
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			return int64(m.HeapAlloc)
		}
		call := func(i int) {
			shardtest.MustAsk(ctx, t, v.visit, n, fmt.Sprint(i), 0)
			clear(v.seen) // this is the test's own
		}
		call(0)
		before := heap()
		for i := range entities {
			call(i)
		}

		took, counted := (heap()-before)/entities, n.Stats()["visits"].Bytes/entities
		if took > counted || counted > 2*took {
			t.Errorf("an entity takes %d bytes and counts %d, want it to count as much, or up to twice that", took, counted)
		}
	})
}

func TestPassivationSettingsReportEveryProblemAtOnce(t *testing.T) {
	typ := sharding.NewType[counter]("counter")
	typ.StopTimeout = -1
	typ.Passivation = sharding.Passivation{MaxEntities: -1, MaxBytes: -2, Order: 7}
	sharding.Handle(typ, "add", (*counter).Add)
	sharding.OnStop[counter](typ, nil)
	err := typ.Definition().WithDefaults().Validate()
	for _, want := range []string{"MaxEntities is -1", "MaxBytes is -2", "Order is 7", "StopTimeout is", "OnStop has no function"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to mention %q", err, want)
		}
	}

	for name, s := range map[string]sharding.Settings{
		"None is set":     {PassivateAfter: time.Second, Passivation: sharding.Passivation{None: true}},
		"None is":         {Passivation: sharding.Passivation{None: true, MaxEntities: 5}},
		"without a bound": {Passivation: sharding.Passivation{Order: passivation.WTinyLFU}},
	} {
		typ, _ := counterType(1)
		typ.Settings = s
		if err := typ.Definition().WithDefaults().Validate(); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%+v: got %v, want it to mention %q", s, err, name)
		}
	}

	typ, _ = counterType(1)
	typ.StopTimeout = time.Hour
	err = sharding.Config{Entities: []sharding.Entity{typ}}.Validate()
	if err == nil || !strings.Contains(err.Error(), "drain timeout of 5s") {
		t.Errorf("got %v, want a StopTimeout over the DrainTimeout refused", err)
	}
}

func TestPassivateAwaitsQueuedCalls(t *testing.T) {
	bubble(t, func(t *testing.T) {
		v := newVisits(sharding.Settings{Shards: 1, Passivation: sharding.Passivation{None: true}})
		w := newWorld(t, 1, nil, v.typ)
		n := w.Nodes[0]
		ctx := within(t, time.Minute)
		for _, i := range []int{-1, 1} {
			shardtest.MustTell(ctx, t, v.visit, n, "x", i)
		}

		synctest.Wait()
		// A call whose caller has given up does not keep it either.
		short, cancel := context.WithTimeout(ctx, time.Second)
		_, err := v.visit.Ask(short, n, "x", 9)
		cancel()
		wantCode(t, err, sharding.Unavailable)
		close(v.gate)
		synctest.Wait()
		seen, stops := v.of("x")
		if s := n.Stats()["visits"]; !slices.Equal(seen, []int{-1, 1}) || stops != 1 || s.Started != 1 || s.Entities != 0 || s.Passivated != 1 {
			t.Errorf("got calls %v, %d stops, %+v, want both calls in one activation that has left", seen, stops, s)
		}
		if err := sharding.Passivate(ctx); err == nil {
			t.Error("got no error from a ctx of no entity, want one")
		}
	})
}

func TestQueuedCallCancelsPassivation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ := sharding.NewType[int]("job")
		typ.Shards, typ.PassivateAfter = 1, -1
		finish := sharding.HandleContext(typ, "finish", func(ctx context.Context, _ string, _ *int, wait time.Duration) (int, error) {
			time.Sleep(wait)
			return 0, sharding.Passivate(ctx)
		})
		begin := sharding.HandleContext(typ, "begin", func(ctx context.Context, _ string, _ *int, _ time.Duration) (int, error) {
			return 0, sharding.Stay(ctx)
		})
		w := newWorld(t, 1, nil, typ)
		n := w.Nodes[0]
		ctx := within(t, time.Minute)
		shardtest.MustTell(ctx, t, finish, n, "x", time.Second)
		shardtest.MustAsk(ctx, t, begin, n, "x", 0)
		synctest.Wait()
		if s := n.Stats()["job"]; s.Entities != 1 || s.Passivated != 0 {
			t.Errorf("got %+v, want the entity in memory", s)
		}

		shardtest.MustAsk(ctx, t, finish, n, "x", 0)
		synctest.Wait()
		if s := n.Stats()["job"]; s.Entities != 0 || s.Passivated != 1 {
			t.Errorf("got %+v, want it gone after it was finished again", s)
		}
		if err := sharding.Stay(ctx); err == nil {
			t.Error("got no error from a ctx of no entity, want one")
		}
	})
}

func TestOnStopRunsUnlessEntityFailed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		type stop struct {
			id  string
			n   int
			ttl time.Duration
		}
		var mu sync.Mutex
		var stops []stop
		take := func() []stop {
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			got := stops
			stops = nil
			return got
		}
		typ := sharding.NewType[counter]("counter")
		typ.Shards, typ.PassivateAfter, typ.StopTimeout = 1, time.Minute, 3*time.Second
		add := sharding.HandleContext(typ, "add", func(_ context.Context, _ string, c *counter, n int) (int, error) {
			switch n {
			case 13:
				panic("unlucky")
			case 14:
				return 0, errors.Join(errors.New("a failure"), sharding.ErrStop)
			case 15:
				return 0, sharding.ErrStop
			}
			return c.Add(n)
		})
		sharding.OnStop(typ, func(ctx context.Context, id string, c *counter) {
			by, _ := ctx.Deadline()
			mu.Lock()
			defer mu.Unlock()
			stops = append(stops, stop{id, c.N, time.Until(by)})
		})
		w := newWorld(t, 2, nil, typ)
		key := placement.Key{Type: "counter"}
		ctx := within(t, time.Hour)
		ask := func(id string, n int, want sharding.Code) {
			t.Helper()
			_, err := add.Ask(ctx, w.Nodes[0], id, n)
			wantCode(t, err, want)
		}
		want := func(what string, want ...stop) {
			t.Helper()
			if got := take(); !slices.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", what, got, want)
			}
		}
		ask("idle", 1, "")
		ask("idle", -5, sharding.Rejected)
		elapse(2 * time.Minute)
		want("passivation", stop{"idle", 1, 3 * time.Second})
		ask("panics", 1, "")
		ask("panics", 13, sharding.Failed)
		ask("fails", 2, "")
		ask("fails", 14, sharding.Failed)
		want("failures")
		ask("asks", 3, "")
		ask("asks", 15, "")
		want("ErrStop", stop{"asks", 3, 3 * time.Second})
		ask("moves", 4, "")
		w.Move(key, w.Nodes[1])
		<-w.Nodes[0].Stops
		want("handoff", stop{"moves", 4, 3 * time.Second})
		ask("loses", 5, "")
		w.Nodes[1].SetSession(false)
		w.Expire(w.Nodes[1])
		<-w.Nodes[1].Stops
		want("lost session")
		w.Nodes[1].SetSession(true)
		w.Assign(key, w.Nodes[1])
		ask("ends", 6, "")
		w.Nodes[1].End()
		<-w.Nodes[1].Stops
		want("shutdown", stop{"ends", 6, 3 * time.Second})
	})
}

func TestHungOnStopIsLimitedByDeadline(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, add := counterType(1)
		typ.StopTimeout = 4 * time.Second
		sharding.OnStop(typ, func(ctx context.Context, _ string, _ *counter) { <-ctx.Done() })
		w := newWorld(t, 2, nil, typ)
		key := placement.Key{Type: "counter"}
		ctx := within(t, time.Hour)
		shardtest.MustAsk(ctx, t, add, w.Nodes[0], "x", 1)
		began := time.Now()
		w.Move(key, w.Nodes[1])
		got := <-w.Nodes[0].Stops
		if took := time.Since(began); took < 4*time.Second || took > 5*time.Second || got.Cut || got.Abandoned > 0 {
			t.Errorf("got %+v after %s, want the shard stopped in order after 4 s", got, took)
		}
	})
}
