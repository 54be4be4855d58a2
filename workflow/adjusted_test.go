package workflow_test

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/workflow"
)

// labeling returns a workflow that passes labels to an entity and to another workflow.
func labeling[T any](labels T) (*workflow.Type[int, int], []persistence.Bindable) {
	printers := persistence.NewState[int]("printer")
	label := persistence.Query(printers, "label", func(int, T) (int, error) { return 1, nil })
	child := workflow.New("child", func(context.Context, *workflow.Run, T) (int, error) { return 1, nil })
	parent := workflow.New("parent", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		if err := child.Start(ctx, w, "c", labels); err != nil {
			return 0, err
		}
		return label.Ask(ctx, w, "p", labels)
	})
	return parent, []persistence.Bindable{printers, child, parent}
}

// Release 4 encoded a pointer to a nil list as null. Its histories still fit, although the encoding is now [].
func TestReplayWithAdjustedRequest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		old, entities := labeling(json.RawMessage("null"))
		w, ctx := newWorld(t, 1, nil, entities...), within(t, time.Minute)
		must[int](t)(old.Run(ctx, w.client, "x", 0))
		history := must[[]byte](t)(old.Export(ctx, w.client, "x"))
		if same, _ := labeling(new([]string)); same.Replay(history) != nil {
			t.Error(same.Replay(history))
		}
		if other, _ := labeling(&[]string{"fragile"}); other.Replay(history) == nil {
			t.Error("a different request fits the history")
		}
	})
}
