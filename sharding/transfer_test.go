package sharding_test

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/internal/wire"
	"github.com/holdfast-go/holdfast/sharding"
)

// tally is a plain state that survives a move.
type tally struct {
	N int
}

func tallyType() (*sharding.Type[tally], sharding.Method[int, int]) {
	typ := sharding.NewType[tally]("tally")
	typ.Shards, typ.Handoff = 1, sharding.HandoffTransfer
	add := sharding.Handle(typ, "add", func(s *tally, n int) (int, error) {
		if n < 0 {
			return 0, fmt.Errorf("%w: %d missing", errShort, -n)
		}
		s.N += n
		return s.N, nil
	})
	return typ, add
}

var tally0 = placement.Key{Type: "tally"}

// A node with a late table can receive the states of a later move while it still fetches older states.
func TestLateFetchKeepsNewerState(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, add := tallyType()
		w := newWorld(t, 3, nil, typ)
		late := w.Nodes[2]
		shardtest.MustAsk(t.Context(), t, add, w.Nodes[0], "e", 5)
		replies := make(chan func(), 10)
		w.hooks.Store(&hooks{posted: func(from *shardtest.Node, kind wire.RequestKind, p *remote.Post) bool {
			if kind == wire.RequestTransfer && from == late {
				done := p.Done
				p.Done = func(b []byte, err error) { replies <- func() { done(b, err) } }
			}
			return false
		}})
		w.manual.Store(true)
		w.Move(tally0, w.Nodes[1])
		elapse(time.Second)
		w.Assign(tally0, late)
		deliver := <-replies

		w.Hold(late)
		w.Apply(placement.Op{Kind: placement.Release, Key: tally0, Epoch: w.Row(tally0).Epoch})
		w.Assign(tally0, w.Nodes[0])
		want := shardtest.MustAsk(t.Context(), t, add, w.Nodes[0], "e", 100)
		w.Move(tally0, late)
		w.SetStatus(late.Self(), member.Joining) // the move does not wait for its barrier
		elapse(300 * time.Millisecond)
		deliver()
		elapse(5 * time.Second) // the fetch ends, and the shard starts at its outdated epoch
		w.SetStatus(late.Self(), member.Up)
		w.Assign(tally0, late)
		w.LetSee(late)
		if got := shardtest.MustAsk(t.Context(), t, add, late, "e", 0); got != want {
			t.Errorf("got %d, want %d", got, want)
		}
	})
}

func TestTransferKeepsStateAndCommands(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, add := tallyType()
		w := newWorld(t, 3, nil, typ)
		w.Net.Delay(w.Nodes[0].Self(), w.Nodes[1].Self(), 20*time.Millisecond) // so that the table is faster
		ctx := within(t, time.Minute)
		const entities = 500
		for i := range entities {
			shardtest.MustAsk(ctx, t, add, w.Nodes[2], fmt.Sprint("e", i), i)
		}

		first := sharding.CommandID(ctx, "first")
		refused := sharding.CommandID(ctx, "refused")
		if got, err := add.Ask(first, w.Nodes[1], "e7", 5); err != nil || got != 12 {
			t.Fatalf("got %d, %v, want 12", got, err)
		}
		if _, err := add.Ask(refused, w.Nodes[1], "e7", -3); !errors.Is(err, errShort) {
			t.Fatalf("got %v, want the refusal", err)
		}

		w.MoveNow(tally0, w.Nodes[1])
		// Nobody calls them here, and they go on.
		w.MoveNow(tally0, w.Nodes[2])
		for i := range entities {
			want := i
			if i == 7 {
				want = 12
			}
			if got, err := add.Ask(ctx, w.Nodes[0], fmt.Sprint("e", i), 0); err != nil || got != want {
				t.Fatalf("e%d: got %d, %v, want its state of before, %d", i, got, err, want)
			}
		}

		if got, err := add.Ask(first, w.Nodes[0], "e7", 5); err != nil || got != 12 {
			t.Errorf("got %d, %v, want the recorded reply 12", got, err)
		}
		if _, err := add.Ask(refused, w.Nodes[0], "e7", -3); !errors.Is(err, errShort) {
			t.Errorf("got %v, want the recorded refusal", err)
		}

		_, err := add.Ask(first, w.Nodes[0], "e7", 6)
		wantCode(t, err, sharding.CommandReused)
		for i, n := range w.Nodes {
			s := n.Stats()["tally"]
			want := [][2]uint64{{entities, 0}, {entities, 0}, {0, entities}}[i]
			if s.Transferred != want[0] || s.Adopted != want[1] || s.Untransferred != 0 {
				t.Errorf("%s: got %+v, want %d handed over and %d taken up", n.ID, s, want[0], want[1])
			}
		}

		// A crash is what they do not survive.
		w.Kill(w.Nodes[2])
		w.Assign(tally0, w.Nodes[0])
		if got, err := add.Ask(ctx, w.Nodes[1], "e7", 1); err != nil || got != 1 {
			t.Errorf("got %d, %v, want a new entity after a crash", got, err)
		}
	})
}

// placed is a type whose entities are in the shard that their id names.
type placed struct{ sharding.Entity }

func (p placed) Definition() *sharding.Definition {
	d := *p.Entity.Definition()
	d.ShardOf = strconv.Atoi
	return &d
}

func TestTransferWithCustomShardOf(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, add := tallyType()
		typ.Shards = 3
		w := ownerless(t, 2, nil, placed{typ})
		for shard := range 3 {
			key := placement.Key{Type: "tally", Shard: shard}
			w.Assign(key, w.Nodes[0])
			id := strconv.Itoa(shard)
			ctx := within(t, time.Minute)
			shardtest.MustAsk(ctx, t, add, w.Nodes[0], id, 5)
			w.MoveNow(key, w.Nodes[1])
			if got, err := add.Ask(ctx, w.Nodes[0], id, 1); err != nil || got != 6 {
				t.Errorf("entity %s: got %d, %v, want 6, its state of before and one", id, got, err)
			}
		}
	})
}

// TestInvalidTransferIsDiscarded breaks the transfer in
// every way and wants the entity as without one, the move within its deadlines
// and no memory held afterwards.
func TestInvalidTransferIsDiscarded(t *testing.T) {
	sums := func(change func(b []byte) []byte) func(*world, *remote.Post) bool {
		return func(_ *world, p *remote.Post) bool {
			q, err := wire.DecodeShardRequest(p.Payload)
			if err != nil {
				panic(err)
			}
			p.Payload = wire.AppendTransfer(nil, string(q.Type), q.Shard, q.Generation, q.Epoch, change(append([]byte(nil), q.Payload...)))
			return false
		}
	}
	for name, c := range map[string]struct {
		tamper func(w *world, p *remote.Post) (swallow bool)
		// atMost is how long the move may take.
		atMost time.Duration
	}{
		"a bit flips": {sums(func(b []byte) []byte { b[len(b)/2] ^= 1; return b }), 50 * time.Millisecond},
		"it is cut":   {sums(func(b []byte) []byte { return b[:len(b)-3] }), 50 * time.Millisecond},
		"it is another entity's": {sums(func(b []byte) []byte {
			es, err := wire.DecodeTransfer(b)
			if err != nil {
				panic(err)
			}
			return wire.AppendTransferEntity(nil, "f", es[0].State, [wire.TransferSum]byte(es[0].Sum))
		}), 50 * time.Millisecond},
		"it is of another assignment": {func(_ *world, p *remote.Post) bool {
			q, err := wire.DecodeShardRequest(p.Payload)
			if err != nil {
				panic(err)
			}
			p.Payload = wire.AppendTransfer(nil, string(q.Type), q.Shard, q.Generation, q.Epoch-1, q.Payload)
			return false
		}, 50 * time.Millisecond},
		"it never arrives": {func(_ *world, p *remote.Post) bool {
			done := p.Done
			go func() {
				elapse(time.Until(p.Deadline))
				done(nil, &remote.Error{Code: remote.CodeTimeout})
			}()
			return true
		}, 4100 * time.Millisecond},
		"the queue is full": {func(_ *world, p *remote.Post) bool {
			done := p.Done
			go done(nil, &remote.Error{Code: remote.CodeNotSent})
			return true
		}, 4100 * time.Millisecond},
	} {
		subtest(t, name, func(t *testing.T) {
			typ, add := tallyType()
			w := newWorld(t, 2, nil, typ)
			ctx := within(t, time.Minute)
			shardtest.MustAsk(ctx, t, add, w.Nodes[0], "e", 5)
			tampered := 0
			w.hooks.Store(&hooks{posted: func(_ *shardtest.Node, kind wire.RequestKind, p *remote.Post) bool {
				if kind != wire.RequestTransfer {
					return false
				}
				tampered++
				return c.tamper(w, p)
			}})
			began := time.Now()
			w.MoveNow(tally0, w.Nodes[1])
			if got, err := add.Ask(ctx, w.Nodes[0], "e", 1); err != nil || got != 1 {
				t.Errorf("got %d, %v, want a new entity", got, err)
			}
			if took := time.Since(began); took > c.atMost {
				t.Errorf("got a move of %s, want at most %s", took, c.atMost)
			}

			elapse(time.Minute)
			if s := w.Nodes[0].Stats()["tally"]; s.Untransferred != 1 || s.Transferred != 0 || tampered == 0 {
				t.Errorf("got %+v and %d messages, want the entity counted as not handed over", s, tampered)
			}
			for _, n := range w.Nodes {
				if got := sharding.Carrying(n.Regions); got != 0 {
					t.Errorf("%s: got %d bytes of states held, want none", n.ID, got)
				}
			}
		})
	}
}

func TestTransferToWrongOwnerIsDiscarded(t *testing.T) {
	slowtest.Skip(t)
	for name, elsewhere := range map[string]func(w *world){
		"an owner in between": func(w *world) {
			w.Hold(w.Nodes[2])
			w.Assign(tally0, w.Nodes[2])
			w.Expire(w.Nodes[2])
			w.Assign(tally0, w.Nodes[1])
		},
		"an owner in between whom the table does not show": func(w *world) {
			w.Hold(w.Nodes[1])
			w.Assign(tally0, w.Nodes[2])
			w.Expire(w.Nodes[2])
			w.Assign(tally0, w.Nodes[1])
			w.Skip(w.Nodes[1])
		},
		"a new generation": func(w *world) {
			w.NextGeneration(func() {})
			w.Assign(tally0, w.Nodes[1])
		},
		"nobody for long": func(w *world) {
			elapse(31 * time.Second)
			w.Assign(tally0, w.Nodes[1])
		},
	} {
		subtest(t, name, func(t *testing.T) {
			typ, add := tallyType()
			w := newWorld(t, 3, nil, typ)
			w.manual.Store(true)
			ctx := within(t, 2*time.Minute)
			shardtest.MustAsk(ctx, t, add, w.Nodes[0], "e", 5)
			w.Move(tally0, w.Nodes[1])
			elapse(100 * time.Millisecond)
			if got := sharding.Carrying(w.Nodes[1].Regions); got == 0 || w.Row(tally0).State != placement.Unassigned {
				t.Fatalf("got %d bytes of states at %+v, want some, and the shard released", got, w.Row(tally0))
			}

			w.manual.Store(false)
			elsewhere(w)
			if got, err := add.Ask(ctx, w.Nodes[0], "e", 1); err != nil || got != 1 {
				t.Errorf("got %d, %v, want a new entity", got, err)
			}

			for _, n := range w.Nodes {
				if got := sharding.Carrying(n.Regions); got != 0 {
					t.Errorf("%s: got %d bytes of states held, want none", n.ID, got)
				}
			}
		})
	}
}

// Within the node's quota, received states wait for a call. Beyond it, their entities start. Neither outlives
// PassivateAfter.
func TestTransferQuota(t *testing.T) {
	for name, tc := range map[string]struct{ states, started int }{"within": {4, 0}, "beyond": {40, 40}} {
		subtest(t, name, func(t *testing.T) {
			text, write := textType()
			text.PassivateAfter = 10 * time.Second
			w := newWorld(t, 2, func(c *sharding.Config) { c.TransferBytes = 300_000 }, text)
			w.Net.Delay(w.Nodes[0].Self(), w.Nodes[1].Self(), 100*time.Millisecond)
			for i := range tc.states {
				shardtest.MustAsk(t.Context(), t, write, w.Nodes[0], fmt.Sprint(i), 60_000)
			}

			w.Move(tally0, w.Nodes[1])
			for range 500 {
				elapse(10 * time.Millisecond)
				if got := sharding.Carrying(w.Nodes[0].Regions); got > 400_000 {
					t.Fatalf("got %d bytes in transit, want about 300000 at most", got)
				}
			}

			if got := w.Entities("tally"); got != tc.started {
				t.Errorf("got %d entities, want %d", got, tc.started)
			}
			elapse(15 * time.Second)
			w.wantLosses(map[string]uint64{"passivated": uint64(tc.states)})
			if got := sharding.Carrying(w.Nodes[1].Regions); got != 0 {
				t.Errorf("got %d bytes held after PassivateAfter, want none", got)
			}
		})
	}
}

// textType has a method that appends n bytes to the state, and returns all of it.
func textType() (*sharding.Type[string], sharding.Method[int, string]) {
	typ := sharding.NewType[string]("tally")
	typ.Shards, typ.Handoff = 1, sharding.HandoffTransfer
	return typ, sharding.Handle(typ, "write", func(s *string, n int) (string, error) {
		*s += strings.Repeat("x", n)
		return *s, nil
	})
}

func TestTransferDropsOldestReplies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		text, write := textType()
		w := newWorld(t, 2, nil, text)
		ask := func(key int) (string, error) {
			return write.Ask(sharding.CommandID(t.Context(), fmt.Sprint(key)), w.Nodes[0], "e", 200)
		}
		for key := range 128 {
			if _, err := ask(key); err != nil {
				t.Fatal(err)
			}
		}

		for _, to := range []int{1, 0} {
			w.MoveNow(tally0, w.Nodes[to])
			if _, err := ask(0); !sharding.MayHaveRun(err) || !strings.Contains(err.Error(), "has run") {
				t.Errorf("oldest command: got %v, want an error that it has run", err)
			}
			if got, err := ask(120); len(got) != 121*200 {
				t.Errorf("recent command: got %d bytes, %v, want its recorded reply", len(got), err)
			}
			if got, err := write.Ask(t.Context(), w.Nodes[0], "e", 0); len(got) != 128*200 {
				t.Errorf("got %d bytes, %v, want the whole state", len(got), err)
			}
		}
	})
}

func TestTransferSurvivesDisruptedMove(t *testing.T) {
	divert := func(w *world, to int) {
		w.manual.Store(true)
		w.Move(tally0, w.Nodes[1])
		elapse(7 * time.Second)
		w.Assign(tally0, w.Nodes[to])
	}
	dropTransfers := func(w *world, n int) {
		w.hooks.Store(&hooks{posted: func(from *shardtest.Node, kind wire.RequestKind, p *remote.Post) bool {
			if kind != wire.RequestTransfer || from != w.Nodes[0] || n == 0 {
				return false
			}
			n--
			go p.Done(nil, &remote.Error{Code: remote.CodeLaneLost})
			return true
		}})
	}
	for name, disrupt := range map[string]func(w *world){
		"broken connection":      func(w *world) { dropTransfers(w, 3); w.MoveNow(tally0, w.Nodes[1]) },
		"another owner":          func(w *world) { divert(w, 2) },
		"unreachable next owner": func(w *world) { dropTransfers(w, -1); divert(w, 2) },
		"same owner again":       func(w *world) { dropTransfers(w, -1); divert(w, 0) },
		"next owner fails": func(w *world) {
			w.manual.Store(true)
			w.Hold(w.Nodes[2]) // delays its barrier
			w.Move(tally0, w.Nodes[1])
			w.Kill(w.Nodes[1])
			w.LetSee(w.Nodes[2])
			elapse(8 * time.Second)
			w.Assign(tally0, w.Nodes[2])
		},
		"second move before the start": func(w *world) {
			w.Hold(w.Nodes[1])
			divert(w, 1)
			w.manual.Store(false)
			w.Move(tally0, w.Nodes[2])
			w.LetSee(w.Nodes[1])
		},
	} {
		subtest(t, name, func(t *testing.T) {
			typ, add := tallyType()
			w := newWorld(t, 3, nil, typ)
			shardtest.MustAsk(t.Context(), t, add, w.Nodes[0], "e", 5)
			disrupt(w)
			if got, err := add.Ask(t.Context(), w.Nodes[0], "e", 1); got != 6 {
				t.Errorf("got %d, %v, want 6", got, err)
			}
			elapse(time.Minute)
			w.wantLosses(nil)
		})
	}
}
