// Package calltrace declares the hooks with which package sharding reports the progress of traced calls.
package calltrace

import (
	"context"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// A Tracer traces the calls whose context belongs to a trace. Package telemetry provides an
// implementation for OpenTelemetry.
type Tracer interface {
	// Call starts tracing a call made on this node. If ctx is not part of a trace, Call
	// returns nil. Most calls are not traced, so that path must be very cheap.
	Call(ctx context.Context, c Call) Trace
	// Execute starts a span on the node that runs the call. It returns the context to pass
	// to the entity, and a function to finish the span. That function is called with the
	// call's outcome, which is a *sharding.Error or nil.
	Execute(ctx context.Context, from Context, e Execution) (inner context.Context, end func(err error))
}

// Call identifies a traced call.
type Call struct {
	Type, ID, Method string
	Shard            int
	// Tell is set if the caller does not wait for a reply.
	Tell bool
}

// Execution is the execution of a traced call by its owner.
type Execution struct {
	Call

	Generation, Epoch uint64
	// Loaded is set if the entity is already in memory and need not be loaded first.
	Loaded bool
}

// Trace traces all attempts of one call. Its methods may be called from any
// goroutine, sometimes with the shard's lock held, so they must not block or call back
// into package sharding.
type Trace interface {
	// Waits is called when the call has to wait on this node.
	Waits(reason string)
	// Sent is called when the call is sent to the entity's node. It returns the trace
	// context to send along with the call.
	Sent(to member.NodeID, generation, epoch uint64) Context
	// Here is called instead of Sent if the entity runs on this node. It returns the trace
	// context under which the call is executed.
	Here() Context
	// Refused is called when the owner returns the call without running it.
	Refused()
	// Ended is called with the caller's outcome, which is a *sharding.Error or nil.
	Ended(err error)
}

// Context holds the W3C traceparent and tracestate values sent with a traced call.
type Context struct{ Parent, State string }
