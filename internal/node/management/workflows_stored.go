package management

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/workflow"
)

// storedWorkflows queries a workflow only if the store has it. A query starts the workflow's entity, which
// writes a claim on some stores, so anyone could otherwise fill the store by asking for arbitrary IDs.
type storedWorkflows struct {
	workflows

	// contents has its own limit on readers, so that scans, which need no token, cannot lock out operators.
	contents entities
}

// List implements httpapi.Workflows.
func (w storedWorkflows) List(ctx context.Context, q httpapi.WorkflowQuery) (httpapi.WorkflowPage, error) {
	if q.Stage == string(workflow.Failed) {
		return w.listFailed(ctx, q)
	}
	return w.workflows.List(ctx, q)
}

// Workflow implements httpapi.Workflows.
func (w storedWorkflows) Workflow(ctx context.Context, entityType, id string) (httpapi.Workflow, error) {
	if err := w.mustExist(ctx, entityType, id); err != nil {
		return httpapi.Workflow{}, err
	}
	return w.workflows.Workflow(ctx, entityType, id)
}

// History implements httpapi.Workflows.
func (w storedWorkflows) History(ctx context.Context, entityType, id string) ([]byte, error) {
	if err := w.mustExist(ctx, entityType, id); err != nil {
		return nil, err
	}
	return w.workflows.History(ctx, entityType, id)
}

// mustExist returns a problem if the workflow certainly does not exist. If the store fails, the workflow's
// owner may still be able to respond.
func (w storedWorkflows) mustExist(ctx context.Context, entityType, id string) error {
	t, err := w.findType(entityType)
	if err != nil || w.cfg.Journal == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, existsTimeout)
	defer cancel()
	if page, err := w.cfg.Journal.Read(ctx, record.ForReading(nameOf(t), id), 0, 1); err == nil && len(page.Events) == 0 && !page.More {
		return workflowProblem(workflow.ErrNotFound)
	}
	return nil
}

const existsTimeout = 2 * time.Second
