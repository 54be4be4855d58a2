package protoactor_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
)

// With StrictTenants, an actor's children reach only its tenant, through the router and through PIDs.
func TestActorsStayInTenant(t *testing.T) {
	slowtest.Skip(t)
	echoes := protoactor.NewType("echo", onText(func(ctx actor.Context, s string) { ctx.Respond(text(s)) }))
	callers := protoactor.NewType("caller", parentOf(onText(func(ctx actor.Context, id string) {
		_, routed := request(background(), protoactor.Router(ctx), echoes, id, "")
		_, lifted := request(api.AnyTenant(background()), protoactor.Router(ctx), echoes, id, "")
		_, future := ctx.RequestFuture(echoes.PID(id), text(""), time.Second).Result()
		ctx.Respond(text(fmt.Sprint(errors.Is(routed, sharding.ErrOtherTenant), errors.Is(future, actor.ErrDeadLetter), lifted)))
	}), nil))
	// A hub is shared by all tenants, and counts their responses.
	responses := 0
	hubs := protoactor.NewType("hub", actor.PropsFromFunc(func(ctx actor.Context) {
		switch ctx.Message().(type) {
		case *wrapperspb.BoolValue:
			ctx.Request(echoes.PID("acme/1"), text(""))
		case *wrapperspb.StringValue:
			responses++
		}
	}))
	for _, strict := range []bool{false, true} {
		responses = 0
		configure := func(_ int, c *holdfast.Config) { c.StrictTenants = strict }
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{echoes, callers, hubs}, Configure: configure}, func(c *holdfasttest.Cluster) {
			time.Sleep(20 * time.Second) // the initial rebalancing
			wantReply(c, callers, "acme/1", "acme/2", "false false <nil>")
			wantReply(c, callers, "acme/1", "globex/2", fmt.Sprint(strict, strict, nil))
			wantReply(c, callers, "shared", "globex/2", "false false <nil>")
			if err := hubs.Send(background(), c, "main", wrapperspb.Bool(true)); err != nil {
				c.Fatal(err)
			}
			time.Sleep(time.Minute)
		})
		if responses != 1 {
			t.Errorf("strict %v: the hub got %d responses, want 1", strict, responses)
		}
	}
}

func TestActorsStopOnlyTheirTenant(t *testing.T) {
	slowtest.Skip(t)
	ways := map[string]func(actor.Context, *actor.PID){
		"Stop":         func(ctx actor.Context, pid *actor.PID) { ctx.Stop(pid) },
		"Poison":       func(ctx actor.Context, pid *actor.PID) { ctx.Poison(pid) },
		"StopFuture":   func(ctx actor.Context, pid *actor.PID) { ctx.StopFuture(pid) },
		"PoisonFuture": func(ctx actor.Context, pid *actor.PID) { ctx.PoisonFuture(pid) },
	}
	// A tally responds with all the strings that its actor has received.
	tallies := protoactor.NewType("tally", actor.PropsFromProducer(func() actor.Actor {
		all := ""
		return actor.ReceiveFunc(func(ctx actor.Context) {
			if m, ok := ctx.Message().(*wrapperspb.StringValue); ok {
				all += m.GetValue()
				ctx.Respond(text(all))
			}
		})
	}))
	// The program's own decorator must remain the outermost context.
	type decorated struct{ actor.Context }
	stoppers := protoactor.NewType("stopper", onText(func(ctx actor.Context, way string) {
		ways[way](ctx, tallies.PID("acme/"+way))
		ways[way](ctx, tallies.PID("globex/"+way))
		child := ctx.Spawn(actor.PropsFromFunc(func(actor.Context) {}))
		_, ok := ctx.(decorated)
		ctx.Respond(text(fmt.Sprint(ok, ctx.PoisonFuture(child).Wait())))
	}).Configure(actor.WithContextDecorator(func(next actor.ContextDecoratorFunc) actor.ContextDecoratorFunc {
		return func(ctx actor.Context) actor.Context { return next(decorated{ctx}) }
	})))
	for strict, other := range map[bool]string{false: "b", true: "ab"} {
		configure := func(_ int, c *holdfast.Config) { c.StrictTenants = strict }
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{tallies, stoppers}, Configure: configure}, func(c *holdfasttest.Cluster) {
			time.Sleep(20 * time.Second) // the initial rebalancing
			for way := range ways {
				wantReply(c, tallies, "acme/"+way, "a", "a")
				wantReply(c, tallies, "globex/"+way, "a", "a")
				wantReply(c, stoppers, "acme/1", way, "true <nil>")
				time.Sleep(time.Second)
				wantReply(c, tallies, "acme/"+way, "b", "b")
				wantReply(c, tallies, "globex/"+way, "b", other)
			}
		})
	}
}
