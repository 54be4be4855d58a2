package workflow

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/goldentest"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// The IDs of a workflow's commands consist of this key, so every later release must derive the same one.
func TestGoldenStepKey(t *testing.T) {
	x := &execution{initial: history.History{Begun: &history.Begun{Key: "key", Round: 2}}}
	if got, want := x.stepKey("1.3"), "998ecb154bf08afc7190c4379bb4ba0d"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The hashes in a history must not depend on the version of Go.
func TestGoldenHashes(t *testing.T) {
	const text = goldentest.Text
	goldentest.Check(t, (&history.Begun{Key: text}).StepKey("1"), "1ee22b27b6780dc9c14d57ff03da7929")
	goldentest.Check(t, requestSum([]byte(text)), "823f41a5061df0be")
	goldentest.Check(t, errorSum(errors.New(text)), "823f41a5061df0be")
	goldentest.Check(t, requestSum(encodeCauses(errors.Join(io.EOF, context.DeadlineExceeded)).Bytes), "d2c65c6761285be4")
}
