package workflow

import (
	"testing"

	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// The IDs of a workflow's commands consist of this key, so every later release must derive the same one.
func TestGoldenStepKey(t *testing.T) {
	x := &execution{initial: history.History{Begun: &history.Begun{Key: "key", Round: 2}}}
	if got, want := x.stepKey("1.3"), "998ecb154bf08afc7190c4379bb4ba0d"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
