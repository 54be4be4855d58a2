package observe_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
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

func ExampleMetrics_MeterProvider() {
	// A node creates its own Metrics. This example uses a standalone one.
	metrics, err := observe.NewMetrics(observe.MetricsConfig{Cluster: "shop"})
	if err != nil {
		fmt.Println(err)
		return
	}

	checkouts, err := metrics.MeterProvider().Meter("shop").Int64Counter("shop.checkouts")
	if err != nil {
		fmt.Println(err)
		return
	}

	ctx := context.Background()
	checkouts.Add(ctx, 1)

	w := httptest.NewRecorder()
	metrics.Handler().ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/metrics", nil))
	for line := range strings.Lines(w.Body.String()) {
		if strings.HasPrefix(line, "shop_") {
			fmt.Print(line)
		}
	}
	// Output: shop_checkouts_total 1
}

func ExampleCatalog() {
	for _, m := range observe.Catalog() {
		if m.Name == "holdfast.ask.duration" {
			fmt.Println(m.Kind, m.Prometheus())
		}
	}
	// Output: histogram holdfast_ask_duration_seconds
}
