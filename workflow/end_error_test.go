package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// errors.Is finds a sentinel that the function has wrapped, also through a Step and a parent.
func TestSentinelInWorkflowError(t *testing.T) {
	errNoCourier := errors.New("no courier")
	child := workflow.New("delivery", func(ctx context.Context, w *workflow.Run, town string) (int, error) {
		_, err := workflow.Step(ctx, w, "book", func(context.Context) (int, error) { return 0, workflow.Permanent(errNoCourier) })
		return 0, fmt.Errorf("%s: %w", town, err)
	})
	parent := workflow.New("dispatch", func(ctx context.Context, w *workflow.Run, town string) (int, error) {
		_, err := child.Run(ctx, w, w.ID(), town)
		return 0, errors.Join(err, io.EOF)
	})
	kit := workflowtest.New(t, child, parent)
	_, err := parent.Run(t.Context(), kit, "7", "Thule")
	if !errors.Is(err, errNoCourier) || !errors.Is(err, io.EOF) || !errors.Is(err, workflow.ErrFailed) || errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got %v, want an error that matches exactly its causes", err)
	}
	if s, err := parent.Status(t.Context(), kit, "7"); err != nil || len(s.Result) > 0 {
		t.Errorf("got the result %s (%v), want none", s.Result, err)
	}
}
