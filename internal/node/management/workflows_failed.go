package management

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/workflow"
)

const (
	// scanBatch is the number of IDs that a scan requests from the store at a time.
	scanBatch = 100
	// A page ends after the batch that reaches maxScanned workflows or scanFor, even if it is still empty.
	maxScanned = 1000
	scanFor    = 500 * time.Millisecond
)

// failureReader is implemented by the field Shapes of a workflow type's definition.
type failureReader interface {
	Failure(stored any) (s workflow.Status, unexpected, ok bool)
}

// listFailed returns a page of failed workflows. Finished workflows have no index, so it reads the stored histories.
// It starts no entity and writes nothing.
func (w storedWorkflows) listFailed(ctx context.Context, q httpapi.WorkflowQuery) (httpapi.WorkflowPage, error) {
	page := httpapi.WorkflowPage{Types: []httpapi.WorkflowType{}, Workflows: []httpapi.Workflow{}}
	from, after, err := parseCursor(q.After)
	if err != nil {
		return page, err
	}
	types, err := w.selectTypes(q.Type)
	if err != nil || len(types) == 0 {
		return page, err
	}

	i := slices.IndexFunc(types, func(t workflow.Hosted) bool { return from == "" || nameOf(t) == from })
	position, err := base64.RawURLEncoding.DecodeString(after)
	if err != nil || i < 0 {
		return page, storeProblem(&journal.InvalidError{Field: "cursor", Reason: "must come from the previous page"})
	}

	next, err := w.scanType(ctx, nameOf(types[i]), journal.Cursor(position), q, &page)
	if next != "" {
		page.Next = cursor(nameOf(types[i]), base64.RawURLEncoding.EncodeToString([]byte(next)))
	} else if i+1 < len(types) {
		page.Next = cursor(nameOf(types[i+1]), "")
	}
	return page, err
}

// scanType adds failed workflows of one type to page. It returns the position of the next page, or "" at the end.
func (w storedWorkflows) scanType(
	ctx context.Context, name string, after journal.Cursor, q httpapi.WorkflowQuery, page *httpapi.WorkflowPage,
) (journal.Cursor, error) {
	t, err := w.contents.beginRead(name)
	if err != nil {
		return "", err
	}
	defer w.contents.endRead()
	failures, ok := t.def.Shapes.(failureReader)
	if !ok || t.stored == nil {
		return "", problem(http.StatusNotImplemented, "not-offered", "this node cannot read workflows of type %q", name)
	}

	for began := time.Now(); ; {
		batch, err := journal.ListIDs(ctx, w.cfg.Journal, name, "", after, min(scanBatch, q.Limit-len(page.Workflows)))
		if err != nil {
			return "", storeProblem(err)
		}
		found, err := readEach(batch.IDs, func(id string) (*httpapi.Workflow, error) {
			return t.readFailure(ctx, failures, id, q)
		})
		if err != nil {
			return "", storeProblem(err)
		}

		for _, failed := range found {
			if failed != nil {
				page.Workflows = append(page.Workflows, *failed)
			}
		}
		page.Scanned, after = page.Scanned+len(batch.IDs), batch.Next
		if after == "" || len(page.Workflows) >= q.Limit || page.Scanned >= maxScanned || time.Since(began) >= scanFor {
			return after, nil
		}
	}
}

// readFailure returns nil unless a workflow has failed and matches q. A damaged workflow is returned without a
// stage, because it may have failed, and must not hide the others.
func (t entityType) readFailure(
	ctx context.Context, failures failureReader, id string, q httpapi.WorkflowQuery,
) (*httpapi.Workflow, error) {
	found, err := t.stored.Load(ctx, id)
	if err != nil && !errors.Is(err, journal.ErrCorrupt) {
		return nil, err
	}
	if damage := cmp.Or(found.Err, err); damage != nil {
		why := "its history cannot be read: " + damage.Error()
		return &httpapi.Workflow{Type: t.def.Name, ID: id, Why: why}, nil //nolint:nilerr // Why reports it
	}

	s, unexpected, ok := failures.Failure(found.State)
	if !ok || (q.Before != "" && slices.Contains(s.Changes, q.Before)) || (q.Older > 0 && time.Since(s.Began) < q.Older) {
		return nil, nil
	}
	out := apiWorkflow(&s)
	out.Type, out.ID, out.Unexpected = t.def.Name, id, unexpected
	return &out, nil
}
