package grain_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	plugin "github.com/asynkron/protoactor-go/persistence"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/codes"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/observe"
	"github.com/holdfast-go/holdfast/sharding/protoactor/grain"
)

// sumMetric returns the total of a counter.
func sumMetric[N int64 | float64](c *holdfasttest.Cluster, reader sdkmetric.Reader, name string) (total N) {
	var all metricdata.ResourceMetrics
	if err := reader.Collect(c.Context(), &all); err != nil {
		c.Fatal(err)
	}

	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			if sum, ok := m.Data.(metricdata.Sum[N]); ok && m.Name == name {
				for _, point := range sum.DataPoints {
					total += point.Value
				}
			}
		}
	}
	return total
}

// Each way to call a grain creates one trace, which includes the grain's own calls. Errors are counted as rejections.
func TestSpansAndErrorMetric(t *testing.T) {
	spans, reader := tracetest.NewSpanRecorder(), sdkmetric.NewManualReader()
	tracing, err := observe.NewTracing(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)))
	if err != nil {
		t.Fatal(err)
	}

	configure := func(_ int, c *holdfast.Config) { c.Observe = holdfast.Observe{Tracing: tracing, Reader: reader} }

	g := grain.New(kind("shop", func(ctx actor.Context) {
		if _, ok := ctx.Message().(*cluster.GrainRequest); ok {
			_, _ = cluster.GetCluster(ctx.ActorSystem()).Request("b", "stock", &actor.Touch{}, cluster.WithContext(ctx))
			ctx.Respond(cluster.NewGrainErrorResponse(cluster.ErrorReason_NOT_FOUND, "sold out"))
		}
	}), kind("stock", func(actor.Context) {}))

	const remoteTrace = "0af7651916cd43dd8448eb211c80319c"
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: g.Entities(), Configure: configure}, func(c *holdfasttest.Cluster) {
		front, request := g.Cluster(c.Node(0)), &cluster.GrainRequest{MethodIndex: 2}
		withHeader := actor.NewRootContext(front.ActorSystem, nil, func(next actor.SenderFunc) actor.SenderFunc {
			return func(ctx actor.SenderContext, to *actor.PID, e *actor.MessageEnvelope) {
				e.SetHeader("traceparent", "00-"+remoteTrace+"-b7ad6b7169203331-01")
				next(ctx, to, e)
			}
		})

		_, plainErr := front.Request("a", "shop", request)
		_, headerErr := front.Request("a", "shop", request, cluster.WithContext(withHeader))
		future, _ := front.RequestFuture("a", "shop", request)
		if err := errors.Join(plainErr, headerErr, future.Wait()); err != nil {
			c.Fatal(err)
		}

		time.Sleep(time.Second)
		if got := sumMetric[float64](c, reader, "holdfast.grain.errors"); got != 3 {
			c.Errorf("got %v errors in the metric, want 3", got)
		}
	})

	traces := map[string][]string{}
	for _, span := range spans.Ended() {
		id := span.SpanContext().TraceID().String()
		traces[id] = append(traces[id], span.Name())

		hasReason := strings.Contains(fmt.Sprint(span.Attributes()), cluster.ErrorReason_NOT_FOUND)
		if span.Status().Code == codes.Error || hasReason != (span.Name() == "grain shop/2") {
			t.Errorf("span %q: got the status %v and the attributes %v", span.Name(), span.Status(), span.Attributes())
		}
	}

	if len(traces) != 3 || traces[remoteTrace] == nil {
		t.Errorf("got the traces %q, want three, including %s", traces, remoteTrace)
	}
	for _, names := range traces {
		for _, want := range []string{"grain shop/2", "grain stock/actor.Touch", "stock/send"} {
			if !slices.Contains(names, want) {
				t.Errorf("got the spans %q, want %q among them", names, want)
			}
		}
	}
}

func TestSystemOptions(t *testing.T) {
	reader := sdkmetric.NewManualReader()
	provider := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))
	grains := grain.New(kind("player", func(actor.Context) {}))

	otel.SetMeterProvider(provider)
	grains.SystemOptions = []actor.ConfigOption{actor.WithMetricProviders(provider)}

	grains.SystemOptions = append(grains.SystemOptions, func(c *actor.Config) {
		if enabled := reflect.ValueOf(c).Elem().FieldByName("MetricsEnabled"); enabled.IsValid() { // only in newer versions
			enabled.SetBool(true)
		}
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: grains.Entities()}, func(c *holdfasttest.Cluster) {
		const spawns = "protoactor_actor_spawn_count"
		before := sumMetric[int64](c, reader, spawns)
		if _, err := grains.Cluster(c.Node(0)).Request("a", "player", &actor.Touch{}); err != nil {
			c.Fatal(err)
		}
		if got := sumMetric[int64](c, reader, spawns) - before; got != 1 {
			c.Errorf("got %d more spawns in the metric, want 1", got)
		}
	})

	grains.SystemOptions = []actor.ConfigOption{actor.WithDeadLetterThrottleCount(9)}
	if err := (holdfast.Config{Cluster: "game", Entities: grains.Entities()}).Validate(); !strings.Contains(fmt.Sprint(err), "SystemOptions") {
		t.Errorf("got %v, want the rejection of an option without effect", err)
	}
}

// Without Config.Logger, a grain's Info records appear, while the node's own stay at level Debug.
func TestDefaultLogger(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	enabled, err := observe.NewTracing(sdktrace.NewTracerProvider())
	if err != nil {
		t.Fatal(err)
	}

	g := grain.New(kind("player", func(ctx actor.Context) {
		if _, ok := ctx.Message().(*actor.Started); ok {
			ctx.Logger().Info("player joined")
		}
	}))

	for _, tracing := range []*observe.Tracing{nil, enabled} {
		var logs bytes.Buffer
		slog.SetDefault(slog.New(slog.NewTextHandler(&logs, nil)))
		configure := func(_ int, c *holdfast.Config) { c.Logger, c.Observe.Tracing = nil, tracing }
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: g.Entities(), Configure: configure}, func(c *holdfasttest.Cluster) {
			if _, err := g.Cluster(c.Node(0)).Request("a", "player", &actor.Touch{}); err != nil {
				c.Fatal(err)
			}
		})

		if got := logs.String(); !strings.Contains(got, `INFO msg="player joined"`) || strings.Count(got, "level=INFO") != 2 {
			t.Errorf("tracing=%v: got %s, want the grain's record and one of the node", tracing != nil, got)
		}
	}
}

type pluginUser struct{ plugin.Mixin }

func (*pluginUser) Receive(actor.Context) {}

// Only the combination of the persistence plugin and ActivationPIDs causes a warning, and only once.
func TestPersistencePluginWarning(t *testing.T) {
	for activationPIDs, want := range map[bool]int{false: 0, true: 1} {
		stored := cluster.NewKind("stored", actor.PropsFromProducer(func() actor.Actor { return &pluginUser{} }))
		g := grain.New(cluster.WithKinds(stored), kind("plain", func(actor.Context) {}))
		g.ActivationPIDs = activationPIDs

		var logs bytes.Buffer
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: g.Entities(), Logger: slog.New(slog.NewTextHandler(&logs, nil))}, func(c *holdfasttest.Cluster) {
			for i, name := range []string{"stored", "stored", "plain"} {
				if _, err := g.Cluster(c.Node(0)).Request(fmt.Sprint(i), name, &actor.Touch{}); err != nil {
					c.Fatal(err)
				}
			}
		})

		if got := strings.Count(logs.String(), "persistence plugin"); got != want {
			t.Errorf("ActivationPIDs=%v: got %d warnings, want %d", activationPIDs, got, want)
		}
	}
}
