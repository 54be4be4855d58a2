package sharding_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestHandoffDropNeverWaits(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, put := logType()
		typ.Handoff = sharding.HandoffDrop
		w := newWorld(t, 3, nil, typ)
		a, b := w.Nodes[0], w.Nodes[1]
		ctx := within(t, time.Minute)
		held := asking(ctx, put, b, "e", note{Sender: "held", Hold: true})
		w.Move(shard0, b)
		synctest.Wait()
		for i, n := range w.Nodes {
			began := time.Now()
			_, err := put.Ask(ctx, n, "e", note{Sender: fmt.Sprint("dropped-", i)})
			wantCode(t, err, sharding.Dropped)
			if sharding.MayHaveRun(err) {
				t.Errorf("%s: got %v, want it to say that it has not run", n.ID, err)
			}
			wantCode(t, put.Tell(ctx, n, "e", note{Sender: fmt.Sprint("dropped-", i)}), sharding.Dropped)
			if took := time.Since(began); took != 0 {
				t.Errorf("%s: got %s, want no wait", n.ID, took)
			}
			if s := n.Stats()["log"]; s.Dropped != 2 || s.Buffered != 0 || s.LostTells != 0 {
				t.Errorf("%s: got %+v, want two dropped, none buffered and no tell lost that was taken", n.ID, s)
			}
		}

		again := asking(sharding.CommandID(ctx, "k"), put, w.Nodes[2], "e", note{Sender: "again"})
		elapse(100 * time.Millisecond)
		close(typ.gate)
		if err := <-held; err != nil {
			t.Errorf("got %v, want what the owner had taken to run", err)
		}
		if err := <-again; err != nil {
			t.Errorf("got %v, want a command with an id tried until the move is over", err)
		}

		for i := range w.Nodes {
			if got := typ.get(fmt.Sprint("e/dropped-", i)); got != nil {
				t.Errorf("got dropped calls run: %v", got)
			}
		}

		if _, err := put.Ask(ctx, a, "e", note{Sender: "after"}); err != nil {
			t.Errorf("got %v after the move", err)
		}
	})
}

func TestHandoffDropCountsLostTells(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, put := logType()
		typ.Handoff = sharding.HandoffDrop
		w := newWorld(t, 3, func(c *sharding.Config) { c.DrainTimeout = 100 * time.Millisecond }, typ)
		b, caller := w.Nodes[1], w.Nodes[2]
		ctx := within(t, time.Minute)
		shardtest.MustTell(ctx, t, put, caller, "e", note{Sender: "held", Hold: true})
		for i := range 5 {
			shardtest.MustTell(ctx, t, put, caller, "e", note{Sender: "s", N: i})
		}

		synctest.Wait()
		w.Move(shard0, b)
		elapse(200 * time.Millisecond) // the entity is cut, and what it holds given back
		close(typ.gate)
		elapse(time.Second)
		if got := typ.get("e/s"); got != nil {
			t.Errorf("got %v run, want at most once: those that came back are gone", got)
		}
		if s := caller.Stats()["log"]; s.Dropped != 5 || s.LostTells != 5 || caller.Lost.Load() != 5 {
			t.Errorf("got %+v and %d reports, want five tells dropped, counted as lost and reported", s, caller.Lost.Load())
		}
	})
}

func TestHandoffDropBuffersAfterCrash(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, put := logType()
		typ.Handoff = sharding.HandoffDrop
		w := ownerless(t, 3, nil, typ)
		ctx := within(t, time.Minute)
		caller := w.Nodes[2]
		shardtest.MustTell(ctx, t, put, caller, "e", note{Sender: "s", N: 0}) // before the first assignment
		w.Assign(shard0, w.Nodes[0])
		elapse(10 * time.Millisecond)
		w.Kill(w.Nodes[0])
		shardtest.MustTell(ctx, t, put, caller, "e", note{Sender: "s", N: 1})
		w.Assign(shard0, w.Nodes[1])
		elapse(time.Second)
		typ.wantSequence(t, "e/s", 2)
	})
}

// With HandoffDrop, calls do not wait if the destination of a move is gone.
func TestHandoffDropWithLostDestination(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, put := logType()
		typ.Handoff = sharding.HandoffDrop
		w := newWorld(t, 3, nil, typ)
		w.manual.Store(true)
		w.Move(shard0, w.Nodes[1])
		elapse(50 * time.Millisecond)
		w.Kill(w.Nodes[1])
		if row := w.Row(shard0); row.State != placement.Unassigned || row.To != "" {
			t.Fatalf("got %+v, want no owner and no wish", row)
		}

		_, err := put.Ask(within(t, time.Minute), w.Nodes[2], "e", note{})
		wantCode(t, err, sharding.Dropped)
		w.Assign(shard0, w.Nodes[0])
		if _, err := put.Ask(within(t, time.Minute), w.Nodes[2], "e", note{}); err != nil {
			t.Errorf("got %v, want the shard served", err)
		}
	})
}

func TestUnknownHandoffPolicyIsReported(t *testing.T) {
	typ, _ := counterType(1)
	typ.Handoff = "fast"
	err := typ.Definition().WithDefaults().Validate()
	if err == nil || err.Error() != `sharding: entity type "counter": field Handoff is "fast": use "buffer", "drop" or "transfer"` {
		t.Errorf("got %v, want the field and the choices named", err)
	}
	hidden := sharding.NewType[struct{ n int }]("hidden")
	sharding.Handle(hidden, "get", func(s *struct{ n int }, _ struct{}) (int, error) { return s.n, nil })
	hidden.Handoff = sharding.HandoffTransfer
	if err := hidden.Definition().WithDefaults().Validate(); err == nil {
		t.Error("got no error for a state that loses its fields on the way")
	}
}
