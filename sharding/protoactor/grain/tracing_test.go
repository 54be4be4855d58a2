package grain_test

import (
	"context"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/actor/middleware/propagator"
	"github.com/asynkron/protoactor-go/cluster"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding/protoactor/grain"
)

// Tracing middleware that the root context adds to each spawned actor connects the calls between grains.
func TestOpenTelemetryMiddleware(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("test")
	traced := func(next actor.SenderFunc) actor.SenderFunc {
		return func(sender actor.SenderContext, to *actor.PID, e *actor.MessageEnvelope) {
			if name := text(e.Message); name != "" {
				var format propagation.TraceContext
				ctx, span := tracer.Start(format.Extract(context.Background(), propagation.MapCarrier(sender.MessageHeader().ToMap())), name)
				e.Header = map[string]string{}
				format.Inject(ctx, propagation.MapCarrier(e.Header))
				span.End()
			}
			next(sender, to, e)
		}
	}
	g := grain.New(kind("front", func(ctx actor.Context) {
		if text(ctx.Message()) != "" {
			_, _ = cluster.GetCluster(ctx.ActorSystem()).Request("b", "back", wrapperspb.String("second"), cluster.WithContext(ctx))
			ctx.Respond(wrapperspb.Bool(true))
		}
	}), kind("back", func(ctx actor.Context) {
		if text(ctx.Message()) != "" {
			ctx.Respond(wrapperspb.String("third"))
		}
	}))
	g.Setup = func(c *cluster.Cluster) {
		c.ActorSystem.Root.WithSenderMiddleware(traced).WithSpawnMiddleware(propagator.New().WithItselfForwarded().WithSenderMiddleware(traced).SpawnMiddleware)
	}
	run(t, g, func(c *holdfasttest.Cluster, at func(int) *cluster.Cluster) {
		spans.Reset()
		if _, err := at(0).Request("a", "front", wrapperspb.String("first")); err != nil {
			c.Fatal(err)
		}
	})
	got := spans.Ended()
	if len(got) != 3 {
		t.Fatalf("got %d spans, want 3", len(got))
	}

	for i, span := range got[1:] {
		if span.Parent().SpanID() != got[i].SpanContext().SpanID() {
			t.Errorf("span %q is not a child of %q", span.Name(), got[i].Name())
		}
	}
}
