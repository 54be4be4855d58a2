package diagnosis

import (
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/problems"
)

func TestDrainIsAdvisedOnlyForOneStarvedNode(t *testing.T) {
	for other, want := range map[problems.Kind]bool{problems.MemoryShort: true, problems.NodeStarved: false} {
		list := []problems.Problem{problems.New(problems.NodeStarved, "a", "slow"), problems.New(other, "b", "slow")}
		reviseStarved(list)
		if got := list[0].Do + "; " + list[1].Do; strings.Contains(got, "drain") != want {
			t.Errorf("with %s on another node: got %q", other, got)
		}
	}
}
