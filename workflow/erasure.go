package workflow

import (
	"context"

	"github.com/holdfast-go/holdfast/internal/call/erasure"
	"github.com/holdfast-go/holdfast/internal/call/provenance"
	"github.com/holdfast-go/holdfast/internal/call/scope"
)

// reportRead tells a caller that records its response that it has read a workflow's data. Erasing the
// workflow then also erases that response.
func (t *Type[I, O]) reportRead(ctx context.Context, id string, err error) {
	if err != nil {
		return
	}
	if o := erasure.ObserverOf(ctx); o != nil {
		o.UsedWorkflow(ctx, t.Name(), id)
	} else {
		scope.From(ctx).Sources().Add(provenance.Source{Kind: provenance.Workflow, Type: t.Name(), ID: id})
	}
}
