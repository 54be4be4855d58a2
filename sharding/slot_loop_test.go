package sharding_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// Where the network takes no time and nobody is late, a call that meets a change
// takes none either: each step follows from the one before it, and none waits for
// the clock that deadlines are looked at with.
func TestMoveNeverWaitsForTick(t *testing.T) {
	for name, c := range map[string]struct {
		handoff sharding.Handoff
		// queued calls wait at the owner when the change comes.
		queued int
		change func(w *world)
	}{
		"a move": {change: func(w *world) { w.Move(shard0, w.Nodes[1]) }},
		"a move with state": {
			handoff: sharding.HandoffTransfer,
			change:  func(w *world) { w.Move(shard0, w.Nodes[1]) },
		},
		"calls that the owner gives back": {
			queued: 5,
			change: func(w *world) {
				w.Expire(w.Nodes[0])
				w.Assign(shard0, w.Nodes[1])
			},
		},
		"an owner that refuses once": {change: func(w *world) { w.Nodes[0].Blink.Store(1) }},
	} {
		subtest(t, name, func(t *testing.T) {
			typ, put := logType()
			typ.Handoff = c.handoff
			w := newWorld(t, 3, nil, typ)
			ctx := within(t, time.Minute)
			sender := w.Nodes[2]
			next := 0
			tell := func(hold bool) {
				shardtest.MustTell(ctx, t, put, sender, "e", note{Sender: "s", N: next, Hold: hold})
				synctest.Wait()
				next++
			}
			tell(c.queued > 0)
			for range c.queued {
				tell(false)
			}

			began := time.Now()
			c.change(w)
			synctest.Wait() // whoever waits for something does so by now
			close(typ.gate)
			shardtest.MustAsk(ctx, t, put, sender, "e", note{Sender: "s", N: next})
			if took := time.Since(began); took != 0 {
				t.Errorf("got an answer after %s, want it at once", took)
			}
			typ.wantSequence(t, "e/s", next+1)
			typ.check(t)
		})
	}
}
