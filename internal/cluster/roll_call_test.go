package cluster

import (
	"testing"

	"github.com/holdfast-go/holdfast/internal/protocol/generation"
)

// The table of a newer generation may arrive long after the node has joined it. Until
// then, answers to roll calls keep naming that generation.
func TestFollowingCurrentGenerationChangesNothing(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		n := r.form(1)[0]
		before := n.instance()
		if !n.followGeneration(t.Context(), generation.Step{Action: generation.Follow, Generation: before.generation}) {
			t.Error("the node says that it does not follow its own generation")
		}
		if n.instance() != before {
			t.Error("the node has left the generation that it is to follow")
		}
	})
}
