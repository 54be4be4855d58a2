package observe_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/observe"
)

func ExampleNewTracing() {
	// Add an exporter with sdktrace.WithBatcher to send the spans to a collector.
	provider := sdktrace.NewTracerProvider()
	tracing, err := observe.NewTracing(provider)
	if err != nil {
		fmt.Println(err)
		return
	}
	config := holdfast.Config{Observe: holdfast.Observe{Tracing: tracing}}
	fmt.Println("tracing enabled:", config.Observe.Tracing != nil)
	// Output: tracing enabled: true
}

func ExampleLogHandler() {
	var out strings.Builder
	log := slog.New(observe.LogHandler(slog.NewTextHandler(&out, nil)))

	ctx, span := sdktrace.NewTracerProvider().Tracer("shop").Start(context.Background(), "checkout")
	defer span.End()
	log.InfoContext(ctx, "payment accepted")

	fmt.Println(strings.Contains(out.String(), "trace_id="+span.SpanContext().TraceID().String()))
	// Output: true
}

func ExampleCatalog() {
	for _, m := range observe.Catalog() {
		if m.Name == "holdfast.ask.duration" {
			fmt.Println(m.Kind, m.Prometheus())
		}
	}
	// Output: histogram holdfast_ask_duration_seconds
}
