package protoactor

import (
	"context"

	"github.com/asynkron/protoactor-go/actor"
	"go.opentelemetry.io/otel/trace"
)

// Proto.Actor's API has no context.Context. This file carries the spans of grain calls past that API.

// TraceMessages implements link.Kind.
func (n *node) TraceMessages(ctx context.Context, pid *actor.PID) (stop func()) {
	n.spans.Store(pid, trace.SpanFromContext(ctx))
	return func() { n.spans.Delete(pid) }
}

// ContinueTrace implements link.Kind.
func (n *node) ContinueTrace(sender *actor.PID) context.Context {
	a, descendant, ok := parseAddress(sender.GetId())
	if from := nodeAt(n.system, a); ok && !descendant && from != nil {
		for _, t := range from.treesOf(a.id) {
			if d := t.current.Load(); d != nil && d.wasReceived() {
				return withSpan(context.Background(), d.span)
			}
		}
	}

	return context.Background()
}

// findSpan returns the span that TraceMessages has registered for pid, or nil.
func (n *node) findSpan(pid *actor.PID) trace.Span {
	if !n.options.Traced {
		return nil
	}

	v, _ := n.spans.Load(pid)
	span, _ := v.(trace.Span)
	return span
}

// withSpan adds span to ctx, unless it is nil.
func withSpan(ctx context.Context, span trace.Span) context.Context {
	if span == nil {
		return ctx
	}
	return trace.ContextWithSpan(ctx, span)
}
