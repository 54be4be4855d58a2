//go:build system

package protoactor_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
)

func leaderOf(c *holdfasttest.Cluster) (leader int) {
	for c.Node(leader).Self().ID != c.Node(0).View().Leader {
		leader++
	}
	return leader
}

// If an election outlasts the sessions, the actors on healthy nodes pause, and lose neither state nor messages.
func TestPauseDuringElection(t *testing.T) {
	const tickEvery = 50 * time.Millisecond
	var pauses atomic.Int64
	clocks := protoactor.NewType("clock", actor.PropsFromProducer(func() actor.Actor {
		started, ticked := time.Now(), time.Now()
		return actor.ReceiveFunc(func(ctx actor.Context) {
			switch ctx.Message().(type) {
			case *actor.Started, int:
				if time.Since(ticked) > 2*tickEvery {
					pauses.Add(1)
				}
				ticked = time.Now()
				time.AfterFunc(tickEvery, func() { ctx.Send(ctx.Self(), 0) })
			case interface{ GetValue() string }:
				ctx.Respond(text(fmt.Sprint("started: ", started, ", ticking: ", time.Since(ticked) <= tickEvery)))
			}
		})
	}))
	clocks.PassivateAfter = 20 * time.Second
	slowElections := func(_ int, c *holdfast.Config) { c.Timing.Heartbeat = 2 * time.Second }
	holdfasttest.Run(t, holdfasttest.Config{Runs: 4, Entities: []sharding.Entity{clocks}, Configure: slowElections}, func(c *holdfasttest.Cluster) {
		time.Sleep(20 * time.Second)
		leader := leaderOf(c)
		caller := c.Node((leader + 1) % 3)
		before := map[string]string{}
		for i := range entities {
			if id := fmt.Sprint(i); fmt.Sprint(caller.Owner("clock", id)) != string(c.Node(leader).Self().ID) {
				before[id], _ = request(background(), caller, clocks, id, "state")
			}
		}

		c.Cut(leader, (leader+1)%3)
		c.Cut(leader, (leader+2)%3)
		time.Sleep(12 * time.Second)
		for id, want := range before {
			if got, err := request(background(), caller, clocks, id, "state"); got != want {
				c.Errorf("%s: got %q, %v, want %q", id, got, err, want)
			}
		}
		c.Heal()
		time.Sleep(30 * time.Second) // until the clocks are passivated
	})
	if pauses.Load() == 0 {
		t.Error("no actor has paused")
	}
}

// A node that is cut off at the end of a pause stops its actors before the new leader moves their shards.
func TestPartitionDuringPause(t *testing.T) {
	const nodes = 5
	var active sync.Map
	typ := protoactor.NewType("a", actor.PropsFromFunc(func(ctx actor.Context) {
		switch ctx.Message().(type) {
		case *actor.Started:
			if other, loaded := active.Swap(protoactor.ID(ctx), ctx.ActorSystem().ID); loaded {
				t.Errorf("%s started on %s while it was active on %s", protoactor.ID(ctx), ctx.ActorSystem().ID, other)
			}
		case *actor.Stopped:
			active.CompareAndDelete(protoactor.ID(ctx), ctx.ActorSystem().ID)
		case interface{ GetValue() string }:
			ctx.Respond(text(""))
		}
	}))
	slowElections := func(_ int, c *holdfast.Config) {
		c.Timing.Heartbeat, c.Timing.Renew = 2*time.Second, 250*time.Millisecond
	}
	holdfasttest.Run(t, holdfasttest.Config{Nodes: nodes, Runs: 12, Entities: []sharding.Entity{typ}, Configure: slowElections}, func(c *holdfasttest.Cluster) {
		active.Clear()
		time.Sleep(10 * time.Second)
		leader := leaderOf(c)
		victim, caller := (leader+1)%nodes, c.Node((leader+2)%nodes)
		id := "0"
		for i := 1; fmt.Sprint(caller.Owner("a", id)) != string(c.Node(victim).Self().ID); i++ {
			id = fmt.Sprint(i)
		}

		isolate := func(node int) {
			for i := 1; i < nodes; i++ {
				c.Cut(node, (node+i)%nodes)
			}
		}
		wantReply(c, typ, id, "start", "")
		isolate(leader)
		time.Sleep(3*time.Second + time.Duration(c.Seed()%4)*300*time.Millisecond)
		isolate(victim)
		for range 200 {
			_ = typ.Send(background(), caller, id, &actor.Touch{}) // it may be lost
			time.Sleep(50 * time.Millisecond)
		}
		c.Heal()
	})
}
