package workflow_test

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

type panickingResult int

// MarshalJSON implements json.Marshaler.
func (panickingResult) MarshalJSON() ([]byte, error) { panic("planned") }

// returning returns a type whose Step succeeds with v. Its result is whether Step has returned ErrTooLarge.
func returning[T any](v T) *workflow.Type[int, bool] {
	return workflow.New("payout", func(ctx context.Context, w *workflow.Run, _ int) (bool, error) {
		_, err := workflow.Step(ctx, w, "send", func(context.Context) (T, error) { return v, nil }, workflow.GiveUpAfter(1))
		return errors.Is(err, workflow.ErrTooLarge), nil
	})
}

// The workflow must not compensate for a Step that has succeeded.
func TestUnencodableResultBlocks(t *testing.T) {
	for _, f := range []*workflow.Type[int, bool]{returning(math.NaN()), returning(panickingResult(1))} {
		kit := workflowtest.New(t, f)
		mustStart(t.Context(), t, f, kit, "1", 0)
		kit.Advance(workflow.DefaultStepTimeout)
		if s := must[workflow.Status](t)(f.Status(t.Context(), kit, "1")); s.Stage != workflow.Blocked || !strings.Contains(s.Why, "succeeded") {
			t.Errorf("got %s (%s), want a blocked workflow whose step has succeeded", s.Stage, s.Why)
		}
	}
}

func TestLargeResultIsReported(t *testing.T) {
	var log recordedLog
	var failures atomic.Int32
	f := returning(strings.Repeat("x", workflow.MaxValue))
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{f}, Logger: slog.New(slog.NewTextHandler(&log, nil))}, func(c *holdfasttest.Cluster) {
		services.Of(c.Node(0)).Retries.Strict = func(error) { failures.Add(1) }
		if tooLarge, err := f.Run(c.Context(), c, "1", 0); !tooLarge || failures.Load() != 1 || log.count("step has run") != 1 {
			c.Errorf("got %v, %v, %d strict failures and %d log records, want ErrTooLarge and 1 of each", tooLarge, err, failures.Load(), log.count("step has run"))
		}
	})
}
