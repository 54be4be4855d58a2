package telemetry_test

import (
	"context"
	"testing"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/holdfast-go/holdfast/internal/call/calltrace"
	"github.com/holdfast-go/holdfast/internal/telemetry"
)

// nowhere takes spans and drops them.
type nowhere struct{}

// ExportSpans implements sdk.SpanExporter.
func (nowhere) ExportSpans(context.Context, []sdk.ReadOnlySpan) error { return nil }

// Shutdown implements sdk.SpanExporter.
func (nowhere) Shutdown(context.Context) error { return nil }

// BenchmarkTracedCall is what tracing adds to one call on its owner's node: to one that is traced, with
// its spans and their export, and to one that is not.
func BenchmarkTracedCall(b *testing.B) {
	for name, flags := range map[string]trace.TraceFlags{"traced": trace.FlagsSampled, "not traced": 0} {
		b.Run(name, func(b *testing.B) {
			provider := sdk.NewTracerProvider(sdk.WithBatcher(nowhere{}))
			defer provider.Shutdown(context.Background()) //nolint:errcheck // nothing is exported
			tracing, err := telemetry.NewTracing(provider)
			if err != nil {
				b.Fatal(err)
			}

			request, cancel := context.WithCancel(b.Context())
			defer cancel()
			ctx := trace.ContextWithSpanContext(request, trace.NewSpanContext(trace.SpanContextConfig{
				TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}, TraceFlags: flags, Remote: true,
			}))
			call := calltrace.Call{Type: "account", ID: "tenant-a/42", Method: "deposit", Shard: 7}
			b.ReportAllocs()
			for b.Loop() {
				c := tracing.Call(ctx, call)
				if c == nil {
					continue
				}
				inner := c.Here()
				_, end := tracing.Execute(request, inner, calltrace.Execution{Call: call, Generation: 1, Epoch: 51, Loaded: true})
				end(nil)
				c.Ended(nil)
			}
		})
	}
}
