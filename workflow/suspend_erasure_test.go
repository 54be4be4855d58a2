package workflow_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// The error of an attempt may have personal data, so it must not stay in the store after the step has succeeded.
func TestSuspendedErrorIsDeleted(t *testing.T) {
	const address = "eve@example.com"
	child := workflow.New("child", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
		return n, w.Sleep(ctx, time.Hour)
	})
	for _, next := range []string{"return", "sleep", "child"} {
		t.Run(next, func(t *testing.T) {
			mails := workflow.New("mail", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
				n, err := workflow.Step(ctx, w, "send", func(ctx context.Context) (int, error) {
					if workflow.Attempt(ctx) < 3 {
						return 0, workflow.RetryAfter(errors.New("mailbox is full: "+address), 90*time.Second)
					}
					return workflow.Attempt(ctx), nil
				})
				switch {
				case err != nil || next == "return":
					return n, err
				case next == "sleep":
					return n, w.Sleep(ctx, time.Hour)
				}
				return child.Run(ctx, w, "1", n)
			})
			kit := workflowtest.New(t, mails, child)
			kit.StrictWaits()
			mustStart(t.Context(), t, mails, kit, "1", 0)
			kit.Advance(5 * time.Minute)
			if found := persistencetest.Find(t, address, kit.Journal()); len(found) > 0 {
				t.Errorf("the error is still stored in %v", found)
			}

			kit.Crash()
			kit.Advance(time.Hour)
			s := must[workflow.Status](t)(mails.Status(t.Context(), kit, "1"))
			if s.Stage != workflow.Done || string(s.Result) != "3" || s.Steps[0].Runs != 3 {
				t.Errorf("got %+v, want a result after 3 attempts", s)
			}
		})
	}
}
