package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	"go.opentelemetry.io/otel/sdk/trace"

	"github.com/holdfast-go/holdfast/observe"
)

// traceFlags configure tracing. OpenTelemetry's variables, such as OTEL_EXPORTER_OTLP_ENDPOINT,
// select the destination.
type traceFlags struct {
	TraceRatio float64 `arg:"--trace-ratio,env:HOLDFAST_TRACE_RATIO" default:"0" help:"Fraction of requests to trace, from 0 to 1. Traces are sent with OTLP over HTTP to OTEL_EXPORTER_OTLP_ENDPOINT (default http://localhost:4318)."`
}

// otlpHTTP is the only supported OTLP protocol.
const otlpHTTP = "http/protobuf"

func (t traceFlags) check() error {
	var errs []error
	if !(t.TraceRatio >= 0 && t.TraceRatio <= 1) { // NaN too
		errs = append(errs, fmt.Errorf("--trace-ratio is %v: it must be 0 to 1", t.TraceRatio))
	}
	for _, name := range []string{"OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL"} {
		if p := os.Getenv(name); t.TraceRatio > 0 && p != "" && p != otlpHTTP {
			errs = append(errs, fmt.Errorf("%s is %q: only %s is supported", name, p, otlpHTTP))
		}
	}
	return errors.Join(errs...)
}

// flushTimeout limits the export of the remaining spans when the program exits.
const flushTimeout = 2 * time.Second

// startTracing starts to export traces if --trace-ratio is set.
func (t traceFlags) startTracing(ctx context.Context, name string, env *Env) error {
	if t.TraceRatio == 0 {
		return nil
	}
	log := env.Config.Logger
	exporter, err := otlptracehttp.New(ctx)
	if err != nil {
		return fmt.Errorf("--trace-ratio: OTLP exporter: %w", err)
	}

	// OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES come last, so that they take precedence.
	about, err := resource.New(ctx, resource.WithAttributes(attribute.String("service.name", name)), resource.WithFromEnv())
	if err != nil {
		return errors.Join(fmt.Errorf("OTEL_RESOURCE_ATTRIBUTES: %w", err), exporter.Shutdown(ctx))
	}

	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		log.WarnContext(context.WithoutCancel(ctx), "traces were not exported", slog.Any("error", err))
	}))
	ratio := trace.TraceIDRatioBased(t.TraceRatio)
	provider := trace.NewTracerProvider(trace.WithBatcher(exporter), trace.WithResource(about),
		// The ratio also applies to clients that send their own traceparent.
		trace.WithSampler(trace.ParentBased(ratio, trace.WithRemoteParentSampled(ratio))))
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
	return err
}
