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
	"github.com/holdfast-go/holdfast/internal/testkit/slowtest"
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
			<-time.After(20 * time.Second) // the initial rebalancing
			wantReply(c, callers, "acme/1", "acme/2", "false false <nil>")
			wantReply(c, callers, "acme/1", "globex/2", fmt.Sprint(strict, strict, nil))
			wantReply(c, callers, "shared", "globex/2", "false false <nil>")
			if err := hubs.Send(background(), c, "main", wrapperspb.Bool(true)); err != nil {
				c.Fatal(err)
			}
			<-time.After(time.Minute)
		})
		if responses != 1 {
			t.Errorf("strict %v: the hub got %d responses, want 1", strict, responses)
		}
	}
}
