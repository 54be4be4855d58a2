package findtest

import (
	"slices"
	"testing"
)

func TestEachViewIsTheSameForASeedAndDiffersBetweenCallers(t *testing.T) {
	const nodes = 30
	for _, v := range Views() {
		t.Run(v.Name, func(t *testing.T) {
			differ := false
			for caller := range nodes {
				for call := 1; call <= 3; call++ {
					got := v.Visible(7, nodes, caller, call)
					if again := v.Visible(7, nodes, caller, call); !slices.Equal(got, again) {
						t.Fatalf("caller %d got %v, then %v for the same seed", caller, got, again)
					}
					differ = differ || !slices.Equal(got, v.Visible(7, nodes, 0, call))
				}
			}
			if !differ {
				t.Error("all callers got the same, want answers that differ")
			}
		})
	}
}
