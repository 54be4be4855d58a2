package workflow

import (
	"context"

	"github.com/holdfast-go/holdfast/internal/call/calltrace"
)

// traceOf returns the trace in which a workflow is started, "" for none.
func (r *runner) traceOf(ctx context.Context) string {
	if r.hosted.tracer == nil {
		return ""
	}
	call := r.hosted.tracer.Call(ctx, calltrace.Call{Type: r.hosted.name, ID: r.activation.ID, Method: "run", Shard: r.activation.Shard})
	if call == nil {
		return ""
	}
	defer call.Ended(nil)
	return call.Here().Parent
}

// startSpan starts the span of a step, in the trace in which the workflow was started, on whichever node the step
// runs.
func (x *execution) startSpan(ctx context.Context, name string) (inner context.Context, end func(error)) {
	parent := x.initial.Begun.Trace
	if parent == "" || x.hosted.tracer == nil {
		return ctx, func(error) {}
	}
	return x.hosted.tracer.Execute(ctx, calltrace.Context{Parent: parent}, calltrace.Execution{
		Call:       calltrace.Call{Type: x.hosted.name, ID: x.activation.ID, Method: name, Shard: x.activation.Shard},
		Generation: x.activation.Generation, Epoch: x.activation.Epoch, Loaded: true,
	})
}
