package workflow

import (
	"context"

	"github.com/holdfast-go/holdfast/internal/call/tenant"
	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
	"github.com/holdfast-go/holdfast/sharding"
)

// StartOn returns a step for persistence.Transact that starts a workflow like [Type.Start]. The
// workflow runs if and only if the transaction commits:
//
//	err := persistence.Transact(ctx, node, debit.On(account, 10, nil), jobs.StartOn(id, in))
//
// If the workflow already exists with the same input, the step does nothing, and the other steps still
// run. To repeat the transaction safely, give it a [sharding.CommandID]. If the workflow has a different
// input, the transaction is rejected with ErrReused.
//
// The input counts toward the transaction's size limits. If it cannot be encoded and decoded without
// loss, Transact fails with sharding.Malformed.
func (t *Type[I, O]) StartOn(id string, in I) sharding.Step {
	input, err := encode(t.Codec, "the input", in, roundtrip.Message)
	s := t.begin.On(id, opening{Input: input}, nil)
	if err != nil {
		s.Request = unencodable{err}
	}
	return s
}

// unencodable is a request that makes Transact fail with err before it sends anything.
type unencodable struct{ err error }

// MarshalJSON implements json.Marshaler.
func (u unencodable) MarshalJSON() ([]byte, error) { return nil, u.err }

// runnerKey is the context key of the runner whose entity takes part in a transaction.
type runnerKey struct{}

// Stamp implements tenant.Stamper. It completes the request of StartOn, which the runner cannot see
// inside the transaction.
func (q opening) Stamp(ctx context.Context, s tenant.Scope, commandID string) any {
	if r, ok := ctx.Value(runnerKey{}).(*runner); ok {
		return r.withCaller(ctx, q, s, commandID)
	}
	return q
}

// withCaller adds the caller's trace, tenant and command ID to a request that starts the workflow.
func (r *runner) withCaller(ctx context.Context, q opening, s tenant.Scope, commandID string) opening {
	r.hosted.setApart(r.activation.ID, &r.live, true) // the index has it before it has started
	q.Trace, q.Tenant = r.traceOf(ctx), s
	q.Cause, q.Recovery = commandID, r.hosted.recovery
	return q
}
