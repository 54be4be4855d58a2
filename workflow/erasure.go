package workflow

import (
	"context"

	"github.com/holdfast-go/holdfast/internal/call/erasure"
)

// reportRead tells a caller that records its response that it has read a workflow's data. Erasing the
// workflow then also erases that response.
func (t *Type[I, O]) reportRead(ctx context.Context, id string, err error) {
	if o := erasure.ObserverOf(ctx); o != nil && err == nil {
		o.UsedWorkflow(ctx, t.Name(), id)
	}
}
