package protoactor_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
)

// counter is an ordinary Proto.Actor actor.
type counter struct{ total int64 }

func (c *counter) Receive(ctx actor.Context) {
	if add, ok := ctx.Message().(*wrapperspb.Int64Value); ok {
		c.total += add.GetValue()
		ctx.Respond(wrapperspb.Int64(c.total))
	}
}

func startNode(entities ...sharding.Entity) *holdfast.Node {
	node, err := holdfast.Start(context.Background(), holdfast.Config{
		Cluster: "example", Entities: entities,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		log.Fatal(err)
	}
	return node
}

func ExampleNewType() {
	counters := protoactor.NewType("counter", actor.PropsFromProducer(func() actor.Actor { return &counter{} }))
	ctx := context.Background()
	node := startNode(counters)
	defer func() { _ = node.Shutdown(context.WithoutCancel(ctx)) }()

	fmt.Println(counters.Send(ctx, node, "alice", wrapperspb.Int64(2)))
	reply, err := counters.Request(ctx, node, "alice", wrapperspb.Int64(3))
	if total, ok := reply.(*wrapperspb.Int64Value); ok {
		fmt.Println(total.GetValue(), err)
	}
	// Output:
	// <nil>
	// 5 <nil>
}

// An actor forwards messages to the counter that has its own ID.
func ExampleType_PID() {
	counters := protoactor.NewType("counter", actor.PropsFromProducer(func() actor.Actor { return &counter{} }))
	players := protoactor.NewType("player", actor.PropsFromFunc(func(ctx actor.Context) {
		if _, ok := ctx.Message().(*wrapperspb.Int64Value); ok {
			ctx.Forward(counters.PID(protoactor.ID(ctx)))
		}
	}))
	ctx := context.Background()
	node := startNode(counters, players)
	defer func() { _ = node.Shutdown(context.WithoutCancel(ctx)) }()

	reply, err := players.Request(ctx, node, "alice", wrapperspb.Int64(7))
	if total, ok := reply.(*wrapperspb.Int64Value); ok {
		fmt.Println(total.GetValue(), err)
	}
	// Output: 7 <nil>
}

// An actor calls an entity that is not an actor.
func ExampleRouter() {
	greeters := sharding.NewType[struct{}]("greeter")
	greet := sharding.Handle(greeters, "greet", func(_ *struct{}, name string) (string, error) { return "Hello, " + name, nil })
	doors := protoactor.NewType("door", actor.PropsFromFunc(func(ctx actor.Context) {
		if name, ok := ctx.Message().(*wrapperspb.StringValue); ok {
			text, err := greet.Ask(context.Background(), protoactor.Router(ctx), "english", name.GetValue())
			if err != nil {
				ctx.Respond(err)
				return
			}
			ctx.Respond(wrapperspb.String(text))
		}
	}))
	ctx := context.Background()
	node := startNode(greeters, doors)
	defer func() { _ = node.Shutdown(context.WithoutCancel(ctx)) }()

	reply, err := doors.Request(ctx, node, "front", wrapperspb.String("Alice"))
	if text, ok := reply.(*wrapperspb.StringValue); ok {
		fmt.Println(text.GetValue(), err)
	}
	// Output: Hello, Alice <nil>
}
