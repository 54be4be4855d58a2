package workflow_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/workflow"
)

type (
	inAmount struct{ Amount int }
	inCents  struct{ Cents int }
	inNoted  struct {
		Amount int
		Note   string
	}
)

// billing has an input of type I, and a step whose result is an R.
func billing[I, R any](result R, amount func(R) int) *workflow.Type[I, int] {
	return newType("billing", func(ctx context.Context, w *workflow.Run, _ I) (int, error) {
		r, err := workflow.Step(ctx, w, "price", func(context.Context) (R, error) { return result, nil })
		if err != nil {
			return 0, err
		}
		return amount(r), w.Sleep(ctx, time.Hour)
	})
}

func TestRenamedStoredFieldBlocksWorkflow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		old := billing[inAmount](inAmount{5}, func(r inAmount) int { return r.Amount })
		w := newWorld(t, 1, nil, old)
		ctx := within(t, time.Minute)
		mustStart(ctx, t, old, w.client, "x", inAmount{5})
		time.Sleep(10 * time.Second)
		history := must[[]byte](t)(old.Export(ctx, w.client, "x"))
		const renamed = "it has Amount, which this program does not know, and lacks Cents"
		for name, tt := range map[string]struct {
			replay func([]byte) error
			want   string
		}{
			"a field more":       {billing[inNoted](inNoted{}, func(r inNoted) int { return r.Amount }).Replay, ""},
			"result, other name": {billing[inAmount](inCents{}, func(r inCents) int { return r.Cents }).Replay, `the result of "step price" cannot be decoded: ` + renamed},
			"input, other name":  {billing[inCents](inAmount{}, func(r inAmount) int { return r.Amount }).Replay, renamed},
		} {
			if err := tt.replay(history); (err == nil) != (tt.want == "") || (err != nil && !strings.Contains(err.Error(), tt.want)) {
				t.Errorf("%s: got %v, want %q", name, err, tt.want)
			}
		}
	})
}
