package protoactor_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
)

// cutAll disconnects three nodes from each other until their sessions have expired.
func cutAll(c *holdfasttest.Cluster) {
	c.Cut(0, 1)
	c.Cut(0, 2)
	c.Cut(1, 2)
	time.Sleep(4 * time.Second)
}

// Remembered actors run again without a message, unless the program has stopped them.
func TestRestartAfterSessionLoss(t *testing.T) {
	slowtest.Skip(t)
	const actors = 20
	outage := func(c *holdfasttest.Cluster, _ *protoactor.Type) { cutAll(c) }

	for name, tt := range map[string]struct {
		nodes     int
		forget    bool
		stopTakes time.Duration
		fault     func(*holdfasttest.Cluster, *protoactor.Type)
		want      int32
	}{
		"outage":         {fault: outage, want: actors},
		"not remembered": {fault: outage, forget: true},
		"slow stop":      {fault: outage, stopTakes: 12 * time.Second, want: actors},
		"two outages": {want: actors, fault: func(c *holdfasttest.Cluster, _ *protoactor.Type) {
			cutAll(c)
			c.Heal()
			cutAll(c)
		}},
		"stopped during outage": {want: actors / 2, fault: func(c *holdfasttest.Cluster, typ *protoactor.Type) {
			cutAll(c)
			for i := range actors / 2 {
				if err := typ.Send(background(), c.Node(0), fmt.Sprint(i), &actor.PoisonPill{}); err != nil {
					c.Fatal(err)
				}
			}
		}},
		"crash of one of two": {nodes: 2, want: actors, fault: func(c *holdfasttest.Cluster, _ *protoactor.Type) {
			c.StoreDown(5 * time.Second)
			c.Cut(0, 1)
			c.Kill(1)
			time.Sleep(10 * time.Second)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var running atomic.Int32
			var finished atomic.Bool
			typ := protoactor.NewType("poller", actor.PropsFromFunc(func(ctx actor.Context) {
				switch m := ctx.Message().(type) {
				case *actor.Started:
					running.Add(1)
				case *actor.Stopped:
					running.Add(-1)
					if !finished.Load() {
						time.Sleep(tt.stopTakes)
					}
				case *wrapperspb.StringValue:
					ctx.Respond(m)
				}
			}))
			typ.Remember = !tt.forget
			typ.Shards = 12

			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: tt.nodes, Entities: []sharding.Entity{typ}}, func(c *holdfasttest.Cluster) {
				finished.Store(false)
				defer finished.Store(true)
				time.Sleep(15 * time.Second)
				for i := range actors {
					wantReply(c, typ, fmt.Sprint(i), "start", "start")
				}

				tt.fault(c, typ)
				c.Heal()
				time.Sleep(20 * time.Second)

				if got := running.Load(); got != tt.want {
					c.Errorf("got %d running actors, want %d", got, tt.want)
				}
			})
		})
	}
}
