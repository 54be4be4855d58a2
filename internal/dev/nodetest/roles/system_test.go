//go:build system

package roles_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/holdfast-go/holdfast/sbr"
)

func TestEveryStrategyMatchesPrediction(t *testing.T) {
	// The nodes join in order. With roles, nodes 4 to 6 are the back ends, and nodes 0 and 1 have the other votes.
	// Without roles, nodes 0 to 4 vote.
	cuts := [...]string{"456", "014"}
	for _, tt := range []struct {
		strategy  sbr.Strategy
		roles     bool
		survivors [len(cuts)]string
	}{
		{sbr.StaticQuorum{QuorumSize: 4}, false, [...]string{"0123", "2356"}},
		{sbr.StaticQuorum{QuorumSize: 4}, true, [...]string{"0123", "2356"}},
		{sbr.StaticQuorum{QuorumSize: 2, Role: backEnd}, true, [...]string{"456", "2356"}},
		{sbr.KeepMajority{}, false, [...]string{"0123", "014"}},
		{sbr.KeepMajority{}, true, [...]string{"456", "014"}},
		{sbr.KeepMajority{Role: backEnd}, true, [...]string{"456", "014"}},
		{sbr.LeaseMajority{}, false, [...]string{"0123", "014"}},
		{sbr.LeaseMajority{}, true, [...]string{"456", "014"}},
		{sbr.LeaseMajority{Role: backEnd}, true, [...]string{"456", "014"}},
		{sbr.KeepOldest{}, false, [...]string{"0123", "014"}},
		{sbr.KeepOldest{}, true, [...]string{"456", "014"}},
		{sbr.KeepOldest{Role: backEnd}, true, [...]string{"456", "014"}},
		{sbr.KeepOldest{Strict: true}, false, [...]string{"0123", "014"}},
		{sbr.KeepOldest{Strict: true}, true, [...]string{"0123", "014"}},
		{sbr.KeepOldest{Strict: true, DownIfAlone: true, Role: backEnd}, true, [...]string{"456", "2356"}},
		{sbr.DownAll{}, false, [...]string{"", ""}},
		{sbr.DownAll{}, true, [...]string{"", ""}},
	} {
		for i, cut := range cuts {
			t.Run(fmt.Sprintf("%s, roles %v, cut %s", sbr.Describe(tt.strategy), tt.roles, cut), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { checkPartition(t, tt.strategy, tt.roles, cut, tt.survivors[i]) })
			})
		}
	}
}
