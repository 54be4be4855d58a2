//go:build system

package grain_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor/grain"
)

// during calls work repeatedly from each of n goroutines, while fault runs.
func during(n int, work func(i int), fault func()) {
	var done atomic.Bool
	var workers sync.WaitGroup
	for i := range n {
		workers.Go(func() {
			for !done.Load() {
				time.Sleep(time.Duration(100+7*i) * time.Millisecond)
				work(i)
			}
		})
	}
	time.Sleep(time.Second)
	fault()
	done.Store(true)
	workers.Wait()
}

// Although both sides of a partition keep calling, a grain has stopped before its next activation starts.
func TestSingleActivationInPartition(t *testing.T) {
	const grains = 10
	var active sync.Map
	var started atomic.Int64
	g := grain.New(kind("a", func(ctx actor.Context) {
		id := cluster.GetClusterIdentity(ctx).GetIdentity()
		switch ctx.Message().(type) {
		case *actor.Started:
			started.Add(1)
			if other, loaded := active.Swap(id, ctx.ActorSystem().ID); loaded {
				t.Errorf("%s started on %s while it was active on %s", id, ctx.ActorSystem().ID, other)
			}
		case *actor.Stopped:
			active.Delete(id)
		}
	}))
	holdfasttest.Run(t, holdfasttest.Config{Runs: 3, Entities: g.Entities()}, func(c *holdfasttest.Cluster) {
		time.Sleep(5 * time.Second)
		active.Clear()
		started.Store(0)
		leader := 0
		for c.Node(leader).Self().ID != c.Node(0).View().Leader {
			leader++
		}

		// Isolate the leader or a follower, or cut a follower off from the leader only.
		lonely, partial := (leader+int(c.Seed()%3))%3, c.Seed()%3 == 2
		sides := []*cluster.Cluster{g.Cluster(c.Node(lonely)), g.Cluster(c.Node((lonely + 1) % 3))}
		during(2*grains, func(i int) { _, _ = sides[i%2].Request(fmt.Sprint(i/2), "a", &actor.Touch{}) }, func() {
			c.Cut(lonely, (lonely+1)%3)
			if !partial {
				c.Cut(lonely, (lonely+2)%3)
			}
			time.Sleep(15 * time.Second)
			c.Heal()
		})
		if started.Load() <= grains {
			c.Error("no grain has moved")
		}
	})
}

// No request fails if its reply takes less than 4 s, and its timeout allows for moves.
func TestRollingUpdate(t *testing.T) {
	const takes = 3800 * time.Millisecond
	g := grain.New(kind("slow", func(ctx actor.Context) {
		switch text(ctx.Message()) {
		case "reenter":
			ctx.ReenterAfter(actor.NewFuture(ctx.ActorSystem(), takes), func(any, error) { ctx.Respond(ctx.Message()) })
		case "goroutine":
			root, sender := ctx.ActorSystem().Root, ctx.Sender()
			time.AfterFunc(takes, func() { root.Send(sender, wrapperspb.String("done")) })
		}
	}))
	g.Type("slow").Shards = 1000
	run(t, g, func(c *holdfasttest.Cluster, at func(int) *cluster.Cluster) {
		caller, timeout := at(0), cluster.WithTimeout(15*time.Second)
		during(200, func(i int) {
			id, message := fmt.Sprint(i), wrapperspb.String([]string{"reenter", "goroutine"}[i%2])
			if _, err := caller.Request(id, "slow", message, timeout); err != nil {
				c.Errorf("Request: %v", err)
			}
			future, _ := caller.RequestFuture(id, "slow", message, timeout)
			if err := future.Wait(); err != nil {
				c.Errorf("RequestFuture %v: %v", message, err)
			}
			if _, err := caller.Request(id, "slow", &actor.Touch{}); err != nil {
				c.Errorf("a short request with the default timeout: %v", err)
			}
		}, func() {
			c.Replace(1)
			c.Replace(2)
			time.Sleep(10 * time.Second)
		})
	})
}

// A new node does not report the departure of members that left before it started.
func TestTopologyOfNewNode(t *testing.T) {
	var mu sync.Mutex
	departures := map[string]int{}
	g := grain.New(kind("user", func(actor.Context) {}))
	g.Type("user").Shards = sharding.DefaultShards // a longer Raft log is replayed in multiple steps
	g.Setup = func(c *cluster.Cluster) {
		c.ActorSystem.EventStream.Subscribe(func(event any) {
			if topology, ok := event.(*cluster.ClusterTopology); ok {
				mu.Lock()
				defer mu.Unlock()
				departures[c.ActorSystem.ID] += len(topology.GetLeft())
			}
		})
	}

	run(t, g, func(c *holdfasttest.Cluster, at func(int) *cluster.Cluster) {
		for i := range 8 {
			c.Replace(1 + i%2)
			time.Sleep(5 * time.Second)
		}

		oldest, newest := at(0).ActorSystem.ID, at(2).ActorSystem.ID
		mu.Lock()
		defer mu.Unlock()
		if departures[oldest] != 8 || departures[newest] > 1 { // it may overlap with the node that it replaces
			c.Errorf("got %d departures on the oldest node and %d on the newest, want 8 and at most 1", departures[oldest], departures[newest])
		}
	})
}
