package app

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	"go.opentelemetry.io/otel/sdk/trace"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/platform/otelenv"
	"github.com/holdfast-go/holdfast/observe"
)

// traceFlags configure tracing. OpenTelemetry's variables, such as OTEL_EXPORTER_OTLP_ENDPOINT,
// select the destination.
type traceFlags struct {
	TraceRatio float64 `arg:"--trace-ratio,env:HOLDFAST_TRACE_RATIO" default:"0" help:"Fraction of requests to trace, from 0 to 1. Traces are sent with OTLP over HTTP to OTEL_EXPORTER_OTLP_ENDPOINT (default http://localhost:4318)."`
}

func (t traceFlags) isEnabled() bool { return t.TraceRatio > 0 && !otelenv.Traces.IsDisabled() }

func (t traceFlags) check() error {
	if !(t.TraceRatio >= 0 && t.TraceRatio <= 1) { // NaN too
		return fmt.Errorf("--trace-ratio is %v: it must be 0 to 1", t.TraceRatio)
	}
	if t.isEnabled() {
		return otelenv.Traces.CheckOTLP()
	}
	return nil
}

// flushTimeout limits the export of the remaining spans when the program exits.
const flushTimeout = 2 * time.Second

// startTracing starts to export traces if --trace-ratio is set. It returns nil otherwise.
func (t traceFlags) startTracing(ctx context.Context, name string, env *Env) (*spanExporter, error) {
	if !t.isEnabled() {
		return nil, nil
	}
	log := env.Config.Logger
	redirectOTelLog(ctx, log)
	if names := otelenv.Traces.Exporters(); slices.ContainsFunc(names, func(name string) bool { return name != "otlp" }) {
		log.WarnContext(ctx, "traces are exported only with otlp", slog.Any("otel_traces_exporter", names))
	}

	var options []otlptracehttp.Option
	if otelenv.Traces.UsesDefaultEndpoint() {
		options = append(options, otlptracehttp.WithInsecure())
	}
	otlp, err := otlptracehttp.New(ctx, options...)
	if err != nil {
		return nil, fmt.Errorf("--trace-ratio: OTLP exporter: %w", err)
	}
	exporter := &spanExporter{SpanExporter: otlp, service: name}
	exporter.resource.Store(otelenv.Node{Service: name}.Resource())

	settings := []trace.TracerProviderOption{trace.WithBatcher(exporter)}
	if otelenv.Get("OTEL_TRACES_SAMPLER") == "" {
		// The ratio also applies to clients that send their own traceparent.
		ratio := trace.TraceIDRatioBased(t.TraceRatio)
		settings = append(settings, trace.WithSampler(trace.ParentBased(ratio, trace.WithRemoteParentSampled(ratio))))
	}
	provider := trace.NewTracerProvider(settings...)
	env.Defer(func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
		defer cancel()
		if err := provider.Shutdown(ctx); err != nil {
			log.WarnContext(ctx, "the last traces were not exported", slog.Any("error", err))
		}
		return nil
	})

	env.Config.Logger = slog.New(observe.LogHandler(log.Handler()))
	env.Config.Observe.Tracing, err = observe.NewTracing(provider)
	return exporter, err
}

// spanExporter adds the node's identity to spans. The provider cannot do that, because it is created before the node.
type spanExporter struct {
	trace.SpanExporter

	service  string
	resource atomic.Pointer[resource.Resource]
}

// identifyNode sets the resource of spans to the node that cfg starts, once that node has joined.
func (e *spanExporter) identifyNode(cfg *holdfast.Config) {
	server := *cfg.HTTP
	routes := server.Handler
	if routes == nil {
		return // the node rejects this configuration
	}
	server.Handler = func(n *holdfast.Node) http.Handler {
		id := n.Self().ID
		self, _ := n.View().Find(id)
		e.resource.Store(otelenv.Node{Service: e.service, ID: string(id), Zone: self.Zone, Version: self.AppVersion}.Resource())
		return routes(n)
	}
	cfg.HTTP = &server
}

// ExportSpans implements trace.SpanExporter.
func (e *spanExporter) ExportSpans(ctx context.Context, spans []trace.ReadOnlySpan) error {
	identified := make([]trace.ReadOnlySpan, len(spans))
	for i, span := range spans {
		identified[i] = identifiedSpan{span, e.resource.Load()}
	}
	return e.SpanExporter.ExportSpans(ctx, identified)
}

type identifiedSpan struct {
	trace.ReadOnlySpan

	resource *resource.Resource
}

// Resource implements trace.ReadOnlySpan.
func (s identifiedSpan) Resource() *resource.Resource { return s.resource }

// pushMetrics adds an OTLP reader to the node if OTEL_METRICS_EXPORTER selects one, unless the program has its own.
// Platforms set these variables for all programs, so unusable values do not prevent the start.
func pushMetrics(ctx context.Context, env *Env) {
	o, log := &env.Config.Observe, env.Config.Logger
	if o.NoMetrics || o.Reader != nil || otelenv.Metrics.IsDisabled() || !slices.Contains(otelenv.Metrics.Exporters(), "otlp") {
		return
	}

	redirectOTelLog(ctx, log)
	exporter, err := newMetricExporter(ctx)
	if err != nil {
		log.ErrorContext(ctx, "metrics are not pushed", slog.Any("error", err))
		return
	}
	o.Reader = metric.NewPeriodicReader(exporter) // the node shuts it down
}

func newMetricExporter(ctx context.Context) (*otlpmetrichttp.Exporter, error) {
	if err := otelenv.Metrics.CheckOTLP(); err != nil {
		return nil, err
	}
	if otelenv.Metrics.UsesDefaultEndpoint() {
		return otlpmetrichttp.New(ctx, otlpmetrichttp.WithInsecure())
	}
	return otlpmetrichttp.New(ctx)
}

// redirectOTelLog sends the messages of the OpenTelemetry libraries to the node's log instead of standard error.
func redirectOTelLog(ctx context.Context, log *slog.Logger) {
	otel.SetLogger(logr.FromSlogHandler(log.Handler()))
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		log.WarnContext(context.WithoutCancel(ctx), "opentelemetry has reported an error", slog.Any("error", err))
	}))
}
