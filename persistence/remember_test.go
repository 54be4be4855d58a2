package persistence_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/journaltest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// rooms is a plain type that is remembered, bound to a store.
func rooms(store journal.Journal, configure func(*sharding.Settings)) (sharding.Entity, sharding.Method[int, int]) {
	typ := sharding.NewType[int]("room")
	typ.Shards, typ.Remember = 4, true
	if configure != nil {
		configure(&typ.Settings)
	}
	add := sharding.Handle(typ, "add", func(s *int, n int) (int, error) {
		*s += n
		return *s, nil
	})
	return persistence.BindMemory(typ, store, persistence.BindOptions{}), add
}

func ask(t *testing.T, w *shardtest.World, m sharding.Method[int, int], id string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	_, err := m.Ask(ctx, w.Nodes[len(w.Nodes)-1], id, 1)
	return err
}

func fill(t *testing.T, w *shardtest.World, m sharding.Method[int, int], n int) {
	t.Helper()
	for i := range n {
		if err := ask(t, w, m, fmt.Sprint("room-", i)); err != nil {
			t.Fatal(err)
		}
	}
}

func wantRooms(t *testing.T, w *shardtest.World, when string, want int) {
	t.Helper()
	if got := w.Entities("room"); got != want {
		t.Errorf("%s: got %d entities in memory, want %d", when, got, want)
	}
}

// worldOf starts n nodes of a later generation than any before.
func worldOf(t *testing.T, generation uint64, n int, e sharding.Entity) *shardtest.World {
	t.Helper()
	w := shardtest.Empty(t)
	w.Generation = generation
	for range n {
		w.Start(shardtest.Setup{Entities: []sharding.Entity{e}})
	}
	w.Place()
	return w
}

// sealed is a reply that counts how often it is encoded.
type sealed struct{ N int }

var seals atomic.Int64

func (s sealed) MarshalJSON() ([]byte, error) {
	seals.Add(1)
	return fmt.Appendf(nil, `{"N":%d}`, s.N), nil
}

func TestCommandReplyIsEncodedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ := persistence.NewState[int]("room")
		typ.Shards = 1
		add := persistence.Update(typ, "add", func(s, n int) (int, error) { return s + n, nil }, func(s int) sealed { return sealed{s} })
		w := worldOf(t, 1, 2, typ.BindStore(memory.New(), persistence.BindOptions{}))
		away := w.Nodes[0]
		if w.Owner(placement.Key{Type: "room"}) == away {
			away = w.Nodes[1]
		}
		seals.Store(0)
		got, err := add.Ask(sharding.CommandID(t.Context(), "once"), away, "a", 3)
		if err != nil || got.N != 3 || seals.Load() != 1 {
			t.Errorf("got %v, %v, encoded %d times, want 3, encoded once", got, err, seals.Load())
		}
	})
}

func TestEntitiesAreRememberedAfterAMoveACrashAndARestartOfEverything(t *testing.T) {
	stores := map[string]func(t *testing.T) journal.Journal{
		"memory": func(*testing.T) journal.Journal { return memory.New() },
		"sqlite": func(t *testing.T) journal.Journal {
			t.Helper()
			s := openStore(t, filepath.Join(t.TempDir(), "journal.db"))
			t.Cleanup(func() { closeStore(t, s) })
			return s
		},
	}
	durable := persistence.NewState[int]("room")
	durable.Shards, durable.Remember = 4, true
	set := persistence.Update(durable, "add", func(s, n int) (int, error) { return s + n, nil }, func(s int) int { return s })
	types := map[string]func(journal.Journal) (sharding.Entity, sharding.Method[int, int]){
		"plain": func(j journal.Journal) (sharding.Entity, sharding.Method[int, int]) { return rooms(j, nil) },
		"durable": func(j journal.Journal) (sharding.Entity, sharding.Method[int, int]) {
			return durable.BindStore(j, persistence.BindOptions{}), set
		},
	}
	for store, open := range stores {
		for kind, bind := range types {
			t.Run(store+"/"+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					typ, add := bind(open(t))
					w := worldOf(t, 1, 2, typ)
					fill(t, w, add, 20)
					wantRooms(t, w, "after the calls", 20)
					for i := range 4 {
						k := placement.Key{Type: "room", Shard: i}
						to := w.Nodes[0]
						if w.Owner(k) == to {
							to = w.Nodes[1]
						}
						w.Move(k, to)
					}

					pass(5 * time.Second)
					wantRooms(t, w, "after the move of every shard", 20)
					w.Kill(w.Nodes[0])
					pass(5 * time.Second)
					wantRooms(t, w, "after a crash", 20)
					w.Stop(w.Nodes[1])

					w = worldOf(t, 2, 1, typ)
					pass(5 * time.Second)
					wantRooms(t, w, "after a restart of everything", 20)
				})
			})
		}
	}
}

func TestPassivatedEntityIsForgottenUntilCalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		typ, add := rooms(store, func(s *sharding.Settings) { s.PassivateAfter = time.Minute })
		w := worldOf(t, 1, 1, typ)
		fill(t, w, add, 10)
		pass(3 * time.Minute)
		wantRooms(t, w, "when idle", 0)
		if err := ask(t, w, add, "room-3"); err != nil {
			t.Fatal(err)
		}
		w.Stop(w.Nodes[0])
		w = worldOf(t, 2, 1, typ)
		pass(5 * time.Second)
		wantRooms(t, w, "after a restart", 1)
	})
}

func TestSelfPassivatedEntityIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ := sharding.NewType[int]("room")
		typ.Shards, typ.Remember = 4, true
		call := sharding.HandleContext(typ, "call", func(ctx context.Context, _ string, _ *int, n int) (int, error) {
			if n == 1 {
				return n, sharding.Passivate(ctx)
			}
			return n, nil
		})
		bound := persistence.BindMemory(typ, memory.New(), persistence.BindOptions{})
		w := worldOf(t, 1, 1, bound)
		for i := range 10 {
			shardtest.MustAsk(t.Context(), t, call, w.Nodes[0], fmt.Sprint("room-", i), i%2)
		}

		pass(5 * time.Second)
		wantRooms(t, w, "after half of them left", 5)
		w.Stop(w.Nodes[0])
		w = worldOf(t, 2, 1, bound)
		pass(5 * time.Second)
		wantRooms(t, w, "after a restart", 5)
	})
}

func TestRememberedEntitiesDoNotGetIdleByDefault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ, add := rooms(memory.New(), nil)
		w := worldOf(t, 1, 1, typ)
		fill(t, w, add, 3)
		pass(time.Hour)
		wantRooms(t, w, "after an hour", 3)
	})
}

func TestCallWaitsForRecordedStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := journaltest.NewFaulty(memory.New(), 1)
		typ, add := rooms(store, nil)
		w := worldOf(t, 1, 1, typ)
		synctest.Wait()
		store.Script(journaltest.Rule{Op: journaltest.OpAppend, Fault: journaltest.FailBefore, Times: 5})
		begin := time.Now()
		if err := ask(t, w, add, "room-0"); err != nil {
			t.Fatal(err)
		}
		// 0.1 s, 0.2 s, … of which half are drawn.
		if waited := time.Since(begin); waited < 1500*time.Millisecond || waited > 3200*time.Millisecond {
			t.Errorf("got an answer after %v and 5 failures, want 1.55 s to 3.1 s", waited)
		}

		store.Script(journaltest.Rule{Op: journaltest.OpAppend, Fault: journaltest.FailBefore})
		begin = time.Now()
		if err := ask(t, w, add, "room-1"); sharding.CodeOf(err) != sharding.Timeout {
			t.Errorf("got %v, want Timeout", err)
		}
		if waited := time.Since(begin); waited > 21*time.Second {
			t.Errorf("got an answer after %v, want it with the caller's deadline", waited)
		}
		// Those that are recorded already are served all the while.
		if err := ask(t, w, add, "room-0"); err != nil {
			t.Errorf("got %v for one that is remembered, want an answer", err)
		}

		store.Script()
		pass(time.Minute)
		if err := ask(t, w, add, "room-1"); err != nil {
			t.Error(err)
		}
	})
}

// Calls wait while the record is read again.
func TestUnreadableShardRecordIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := journaltest.NewFaulty(memory.New(), 1, journaltest.Rule{Op: journaltest.OpClaim, Fault: journaltest.FailBefore, Times: 8})
		typ, add := rooms(store, nil)
		w := worldOf(t, 1, 1, typ)
		if err := ask(t, w, add, "room-0"); err != nil {
			t.Errorf("got %v, want an answer once the store is back", err)
		}
	})
}

func TestUncertainRecordIsRewritten(t *testing.T) {
	for _, fault := range []journaltest.Fault{journaltest.LoseReply, journaltest.LoseRequest, journaltest.DoLate} {
		t.Run(fmt.Sprint("fault ", fault), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := journaltest.NewFaulty(memory.New(), 1)
				typ, add := rooms(store, func(s *sharding.Settings) { s.Shards, s.PassivateAfter = 1, time.Minute })
				w := worldOf(t, 1, 1, typ)
				for i := range 6 {
					store.Script(journaltest.Rule{Op: journaltest.OpAppend, Fault: fault, Times: 1})
					if err := ask(t, w, add, fmt.Sprint("room-", i)); err != nil {
						t.Fatal(err)
					}
				}

				store.Script(journaltest.Rule{Op: journaltest.OpAppend, Fault: fault, Times: 1})
				pass(3 * time.Minute) // all are forgotten
				if err := ask(t, w, add, "room-2"); err != nil {
					t.Fatal(err)
				}

				store.Release(t.Context())
				w.Stop(w.Nodes[0])
				store.Script()
				w = worldOf(t, 2, 1, typ)
				pass(5 * time.Second)
				wantRooms(t, w, "after a restart", 1)
			})
		})
	}
}

func TestFencedShardRecordStopsShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		typ, add := rooms(store, func(s *sharding.Settings) { s.Shards = 1 })
		w := worldOf(t, 1, 1, typ)
		fill(t, w, add, 1)
		k := placement.Key{Type: "room"}
		epoch := w.Row(k).Epoch
		// Another claims the record, as a newer owner does that this node has not heard of.
		if _, err := store.Claim(t.Context(), journal.Shard{Type: "room#remembered"}, 1, epoch+1, "other"); err != nil {
			t.Fatal(err)
		}
		if err := ask(t, w, add, "room-1"); err != nil {
			t.Errorf("got %v, want an answer under the next assignment", err)
		}
		if got := w.Row(k).Epoch; got <= epoch+1 {
			t.Errorf("got epoch %d, want a newer one than %d", got, epoch+1)
		}
		pass(5 * time.Second)
		wantRooms(t, w, "in the end", 2)
	})
}

func TestShardRecordStaysSmall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		typ, add := rooms(store, func(s *sharding.Settings) { s.Shards, s.PassivateAfter = 1, time.Second })
		w := worldOf(t, 1, 1, typ)
		for i := range 400 {
			if err := ask(t, w, add, fmt.Sprint("room-", i)); err != nil {
				t.Fatal(err)
			}
		}
		pass(time.Minute)
		page, err := store.Read(t.Context(), journal.Stream{Shard: journal.Shard{Type: "room#remembered"}, ID: "0"}, 0, 0)
		if err != nil || page.Forgotten == 0 || len(page.Events) > 100 {
			t.Errorf("got %d events after %d forgotten ones, %v, want at most 100 after some", len(page.Events), page.Forgotten, err)
		}
	})
}

func TestStartsOfOneShardAreRecordedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := journaltest.NewFaulty(memory.New(), 1, journaltest.Rule{Op: journaltest.OpAppend, Latency: 100 * time.Millisecond})
		typ, add := rooms(store, func(s *sharding.Settings) { s.Shards = 1 })
		w := worldOf(t, 1, 1, typ)
		synctest.Wait()
		begin := time.Now()
		done := make(chan error, 500)
		for i := range 500 {
			go func() { done <- ask(t, w, add, fmt.Sprint("room-", i)) }()
		}

		for range 500 {
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}

		if took := time.Since(begin); took > 400*time.Millisecond {
			t.Errorf("got 500 starts after %v, want them after a few writes of 100 ms", took)
		}
	})
}

func TestFullRecordRejectsOnlyNewEntities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ, add := rooms(narrow{memory.New(), 2000}, func(s *sharding.Settings) { s.Shards = 1 })
		w := worldOf(t, 1, 1, typ)
		long := strings.Repeat("x", 300)
		n := 0
		var err error
		for ; n < 20 && err == nil; n++ {
			err = ask(t, w, add, fmt.Sprint(n, long))
		}
		if sharding.CodeOf(err) != sharding.Overloaded || !strings.Contains(err.Error(), "raise Shards") || n < 3 || n > 5 {
			t.Errorf("got %v for entity %d of 300 bytes in about 1000, want Overloaded with a remedy", err, n)
		}
		if err := ask(t, w, add, fmt.Sprint(0, long)); err != nil {
			t.Errorf("got %v for one that is remembered, want an answer", err)
		}
		pass(time.Second)
		wantRooms(t, w, "in the end", n-1)
	})
}

func TestRememberedEntitiesStartAtALimitedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ, add := rooms(memory.New(), nil)
		w := worldOf(t, 1, 1, typ)
		fill(t, w, add, 500)
		w.Stop(w.Nodes[0])
		w = shardtest.Empty(t)
		w.Generation = 2
		w.Start(shardtest.Setup{Entities: []sharding.Entity{typ}, Configure: func(c *sharding.Config) { c.RememberRate = 100 }})
		w.Place()
		pass(2 * time.Second)
		if got := w.Entities("room"); got < 195 || got > 205 {
			t.Errorf("got %d after 2 s at 100/s, want about 200", got)
		}

		// One that is called does not wait for its turn.
		begin := time.Now()
		fill(t, w, add, 500)
		if took := time.Since(begin); took > 100*time.Millisecond {
			t.Errorf("got answers after %v, want at once", took)
		}
		pass(10 * time.Second)
		wantRooms(t, w, "in the end", 500)
	})
}

func TestRememberedEntitiesSurviveAnotherNumberOfShards(t *testing.T) {
	slowtest.Skip(t)
	for _, numbers := range [][]int{{4, 7, 4}, {3, 24, 3}, {24, 3, 24}, {10, 15, 6}} {
		synctest.Test(t, func(t *testing.T) {
			store := memory.New()
			for i, n := range numbers {
				typ, add := rooms(store, func(s *sharding.Settings) { s.Shards = n })
				if err := journal.RecordOwner(t.Context(), store, "test", map[string]int{"room": n}); err != nil {
					t.Fatal(err)
				}
				w := worldOf(t, uint64(2*i+1), 2, typ)
				if i == 0 {
					fill(t, w, add, 60)
				}

				if i == 1 { // the nodes die while entities are on their way to their shards
					pass(100 * time.Millisecond)
					for _, node := range w.Nodes {
						w.Stop(node)
					}
					w = worldOf(t, uint64(2*i+2), 2, typ)
				}

				pass(10 * time.Second)
				wantRooms(t, w, fmt.Sprint("with ", n, " shards"), 60)
				for _, node := range w.Nodes {
					w.Stop(node)
				}
			}
		})
	}
}

func TestRememberNeedsAStoreAndARoomForItsName(t *testing.T) {
	typ := sharding.NewType[int]("room")
	typ.Remember = true
	sharding.Handle(typ, "add", func(s *int, n int) (int, error) { return *s + n, nil })
	def := typ.Definition().WithDefaults()
	if err := def.Validate(); err == nil || !strings.Contains(err.Error(), "journal") {
		t.Errorf("got %v, want that it needs a journal", err)
	}

	typ.Passivation.MaxEntities = 10
	def = persistence.BindMemory(typ, memory.New(), persistence.BindOptions{}).Definition().WithDefaults()
	if err := def.Validate(); err == nil || !strings.Contains(err.Error(), "cannot be combined") {
		t.Errorf("got %v, want that a bound does not go with it", err)
	}

	for _, name := range []string{strings.Repeat("x", 128), "room#remembered"} {
		typ := sharding.NewType[int](name)
		typ.Remember = true
		sharding.Handle(typ, "add", func(s *int, n int) (int, error) { return *s + n, nil })
		def := persistence.BindMemory(typ, memory.New(), persistence.BindOptions{}).Definition().WithDefaults()
		if err := def.Validate(); err == nil || !strings.Contains(err.Error(), "name") {
			t.Errorf("%s: got %v, want that the name does not do", name, err)
		}
	}
}
