package telemetry

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
)

// CountGrainError counts an error that a grain has returned.
func (m *Metrics) CountGrainError(entityType string) {
	if m != nil {
		m.counts.counter(grainErrors, entityType).Add(1)
	}
}

// StartGrainCall starts the span of a call to a grain. Its parent is the W3C trace context in header, or else the span
// in ctx. The caller must pass the call's error to end.
func (t *Tracing) StartGrainCall(ctx context.Context, header map[string]string, kind, id, method string) (_ context.Context, end func(error)) {
	ctx, span := t.tracer.Start(t.wire.Extract(ctx, propagation.MapCarrier(header)), "grain "+kind+"/"+method)
	if span.IsRecording() {
		span.SetAttributes(attribute.String("rpc.system", "holdfast"), attribute.String("rpc.service", kind),
			attribute.String("rpc.method", method), attribute.String("holdfast.entity.id", id))
	}

	return ctx, func(err error) { finishSpan(span, err, callOutcome(err)) }
}
