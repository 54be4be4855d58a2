package skew

import (
	"strings"
	"testing"
)

func TestClaimCovers(t *testing.T) {
	for _, tc := range []struct {
		claim Claim
		path  string
		want  bool
	}{
		{"", "#2", false},
		{claimExcept(nil), "#2", true},
		{claimExcept([]string{"#2", "#3.7"}), "#2", false},
		{claimExcept([]string{"#2", "#3.7"}), "#2.1", false}, // the owner knows more of the field than the caller
		{claimExcept([]string{"#2", "#3.7"}), "#21", true},
		{claimExcept([]string{"#2", "#3.7"}), "#3", true},
		{claimExcept([]string{"#2", "#3.7"}), "#3.7", false},
		{claimExcept([]string{strings.Repeat("#1", maxClaim)}), "#2", false},
	} {
		if got := tc.claim.covers(tc.path); got != tc.want {
			t.Errorf("Claim(%q).covers(%q): got %v, want %v", tc.claim, tc.path, got, tc.want)
		}
	}
}
