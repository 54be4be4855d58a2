package telemetry

import (
	"context"
	"errors"
	"sync"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/call/calltrace"
	"github.com/holdfast-go/holdfast/internal/encoding/safeurl"
	"github.com/holdfast-go/holdfast/internal/platform/otelenv"
	"github.com/holdfast-go/holdfast/sharding"
)

// Tracing creates the spans that observe.Tracing describes. It implements calltrace.Tracer.
type Tracing struct {
	tracer trace.Tracer
	wire   propagation.TraceContext
}

// NewTracing implements observe.NewTracing.
func NewTracing(p trace.TracerProvider) (*Tracing, error) {
	if p == nil {
		return nil, errors.New("observe: NewTracing needs a TracerProvider")
	}
	if otelenv.Traces.IsDisabled() {
		p = noop.NewTracerProvider()
	}
	return &Tracing{tracer: p.Tracer(scope)}, nil
}

// carrier is the W3C trace context of a message between nodes.
type carrier struct{ c *calltrace.Context }

// Get implements propagation.TextMapCarrier.
func (c carrier) Get(key string) string {
	switch key {
	case "traceparent":
		return c.c.Parent
	case "tracestate":
		return c.c.State
	}
	return ""
}

// Set implements propagation.TextMapCarrier.
func (c carrier) Set(key, value string) {
	switch key {
	case "traceparent":
		c.c.Parent = value
	case "tracestate":
		c.c.State = value
	}
}

// Keys implements propagation.TextMapCarrier.
func (c carrier) Keys() []string { return []string{"traceparent", "tracestate"} }

func isSampled(ctx context.Context) bool { return trace.SpanContextFromContext(ctx).IsSampled() }

// Call implements calltrace.Tracer.
func (t *Tracing) Call(ctx context.Context, c calltrace.Call) calltrace.Trace {
	if !isSampled(ctx) {
		return nil
	}
	verb := "ask "
	if c.Tell {
		verb = "tell "
	}
	ctx, span := t.tracer.Start(ctx, verb+c.Type+"/"+c.Method)
	span.SetAttributes(callAttributes(c)...) // as an option of Start they would be copied twice
	return &callTrace{t: t, ctx: ctx, span: span}
}

func callAttributes(c calltrace.Call) []attribute.KeyValue {
	return append(make([]attribute.KeyValue, 0, mostAttributes),
		attribute.String("rpc.system", "holdfast"), attribute.String("rpc.service", c.Type), attribute.String("rpc.method", c.Method),
		attribute.String("holdfast.entity.id", c.ID), attribute.Int("holdfast.shard", c.Shard))
}

// mostAttributes is the largest number of attributes on any span.
const mostAttributes = 8

// Execute implements calltrace.Tracer.
func (t *Tracing) Execute(ctx context.Context, from calltrace.Context, e calltrace.Execution) (context.Context, func(error)) {
	ctx = t.wire.Extract(ctx, carrier{&from})
	attrs := append(callAttributes(e.Call), attribute.Int64("holdfast.generation", int64(e.Generation)),
		attribute.Int64("holdfast.epoch", int64(e.Epoch)), attribute.Bool("holdfast.entity.loaded", e.Loaded))
	ctx, span := t.tracer.Start(ctx, e.Type+"/"+e.Method, trace.WithSpanKind(trace.SpanKindServer))
	span.SetAttributes(attrs...)
	return ctx, func(err error) { finishSpan(span, err, callOutcome(err)) }
}

// callTrace is the span of a call, with a child span for each attempt.
type callTrace struct {
	t    *Tracing
	ctx  context.Context //nolint:containedctx // the parent of the next spans
	span trace.Span

	mu   sync.Mutex
	part trace.Span // the current send or wait, nil for none
	over bool       // the call has completed
}

// startChildSpan finishes the current child span and starts another, unless the call has completed.
func (c *callTrace) startChildSpan(name string, kind trace.SpanKind, attrs ...attribute.KeyValue) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.close()
	if c.over {
		return c.ctx
	}
	ctx, span := c.t.tracer.Start(c.ctx, name, trace.WithSpanKind(kind))
	span.SetAttributes(attrs...)
	c.part = span
	return ctx
}

func (c *callTrace) close() {
	if c.part != nil {
		c.part.End()
		c.part = nil
	}
}

// Waits implements calltrace.Trace.
func (c *callTrace) Waits(reason string) {
	c.startChildSpan("wait", trace.SpanKindInternal, attribute.String("holdfast.wait.reason", reason))
}

// Sent implements calltrace.Trace.
func (c *callTrace) Sent(to member.NodeID, generation, epoch uint64) calltrace.Context {
	ctx := c.startChildSpan("send", trace.SpanKindClient, attribute.String("holdfast.owner", string(to)),
		attribute.Int64("holdfast.generation", int64(generation)), attribute.Int64("holdfast.epoch", int64(epoch)))
	var out calltrace.Context
	c.t.wire.Inject(ctx, carrier{&out})
	return out
}

// Here implements calltrace.Trace.
func (c *callTrace) Here() calltrace.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.close()
	var out calltrace.Context
	c.t.wire.Inject(c.ctx, carrier{&out})
	return out
}

// Refused implements calltrace.Trace.
func (c *callTrace) Refused() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.part != nil {
		c.part.SetAttributes(attribute.Bool("holdfast.refused", true))
	}
	c.close()
}

// Ended implements calltrace.Trace.
func (c *callTrace) Ended(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.close()
	c.over = true
	finishSpan(c.span, err, callOutcome(err))
}

// startStoreSpan starts the span of a store operation. The span is nil without a sampled trace.
func (t *Tracing) startStoreSpan(ctx context.Context, op, entityType, id string) (context.Context, trace.Span) {
	if !isSampled(ctx) {
		return ctx, nil
	}
	attrs := []attribute.KeyValue{attribute.String(attrOp, op), attribute.String("db.collection.name", entityType)}
	if id != "" {
		attrs = append(attrs, attribute.String("holdfast.entity.id", id))
	}
	return t.tracer.Start(ctx, op, trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(attrs...))
}

// callOutcome returns the code of a call's error, "ok" for nil.
func callOutcome(err error) string {
	if err == nil {
		return "ok"
	}
	if e, ok := errors.AsType[*sharding.Error](err); ok {
		return string(e.Code)
	}
	return "error"
}

// finishSpan completes a span with its outcome. A rejection by an entity does not mark the span as failed.
func finishSpan(span trace.Span, err error, outcome string) {
	if err != nil {
		span.SetAttributes(attribute.String("error.type", outcome))
		if outcome != string(sharding.Rejected) {
			span.SetStatus(codes.Error, safeurl.Text(err.Error()))
		}
	}
	span.End()
}
