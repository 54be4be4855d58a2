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
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding/protoactor/grain"
)

func TestFuturesCompleteInOrder(t *testing.T) {
	g := grain.New(kind("echo", func(ctx actor.Context) {
		if m, ok := ctx.Message().(*wrapperspb.Int64Value); ok {
			ctx.Respond(m)
		}
	}))
	run(t, g, func(c *holdfasttest.Cluster, at func(int) *cluster.Cluster) {
		for i := range 3 {
			replies := make(chan int64, 3000)
			collector := at(i).ActorSystem.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
				if m, ok := ctx.Message().(*wrapperspb.Int64Value); ok {
					replies <- m.GetValue()
				}
			}))
			for n := range int64(cap(replies)) { // more than a mailbox holds
				f, _ := at(i).RequestFuture("a", "echo", wrapperspb.Int64(n))
				f.PipeTo(collector)
			}

			time.Sleep(5 * time.Second)
			for n := range int64(cap(replies)) {
				if len(replies) == 0 || <-replies != n {
					c.Fatalf("node %d: reply %d is missing or out of order", i, n)
				}
			}
		}
	})
}

func TestCallsOfStoppingGrains(t *testing.T) {
	var saved sync.Map
	var failed atomic.Int32
	counter := cluster.NewKind("counter", actor.PropsFromProducer(func() actor.Actor {
		var n int64
		return actor.ReceiveFunc(func(ctx actor.Context) {
			id := cluster.GetClusterIdentity(ctx).Identity
			switch ctx.Message().(type) {
			case *cluster.ClusterInit:
				v, _ := saved.Load(id)
				n, _ = v.(int64)
			case *emptypb.Empty:
				n++
				ctx.Respond(wrapperspb.Int64(n))
			case *actor.Stopped:
				saved.Store(id, n)
				if _, err := cluster.GetCluster(ctx.ActorSystem()).Request(id, "registry", &actor.Touch{}); err != nil {
					failed.Add(1)
				}
			}
		})
	}))
	run(t, grain.New(cluster.WithKinds(counter), kind("registry", func(actor.Context) {})), func(c *holdfasttest.Cluster, at func(int) *cluster.Cluster) {
		caller := at(0)
		var wg sync.WaitGroup
		for i := range 40 {
			wg.Go(func() {
				for want := int64(1); want <= 100; want++ {
					reply, err := caller.Request(fmt.Sprint(i), "counter", &emptypb.Empty{})
					if got, _ := reply.(*wrapperspb.Int64Value); got.GetValue() != want {
						c.Errorf("counter %d: got %v, %v, want %d", i, reply, err, want)
						return
					}
					time.Sleep(200 * time.Millisecond)
				}
			})
		}

		time.Sleep(time.Second)
		c.Replace(1)
		c.Replace(2)
		wg.Wait()
		if failed.Load() > 0 {
			c.Errorf("%d calls of stopping grains have failed", failed.Load())
		}
	})
}

func TestReceiveTimeout(t *testing.T) {
	g := grain.New(kind("idle", func(ctx actor.Context) {
		if _, ok := ctx.Message().(*actor.ReceiveTimeout); ok {
			ctx.Poison(ctx.Self())
		} else if text(ctx.Message()) == "expire" {
			// Not SetReceiveTimeout, which has a data race.
			time.AfterFunc(time.Second, func() { ctx.Send(ctx.Self(), &actor.ReceiveTimeout{}) })
		}
	}))
	run(t, g, func(c *holdfasttest.Cluster, at func(int) *cluster.Cluster) {
		at(0).Get("stays", "idle")
		at(0).ActorSystem.Root.Send(at(0).Get("leaves", "idle"), wrapperspb.String("expire"))
		time.Sleep(3 * time.Minute)
		if got := activations(at, "idle"); got != 1 {
			c.Errorf("got %d grains, want 1", got)
		}
	})
}
