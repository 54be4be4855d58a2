package placement_test

import (
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/sharding/allocation"
)

func TestPlanPulls(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(in *placement.Input, pulls []placement.Pull)
		want   int
	}{
		// The new member may have twice the average of 6 shards.
		"up to the limit": {func(*placement.Input, []placement.Pull) {}, 12},
		"outdated epoch": {func(_ *placement.Input, pulls []placement.Pull) {
			for i := range pulls {
				pulls[i].Epoch--
			}
		}, 0},
		"pulled before": {func(in *placement.Input, _ []placement.Pull) {
			in.Pulled = func(k placement.Key) member.NodeID { row, _ := in.Table.Get(k); return row.Owner }
		}, 0},
		"external placement": {func(in *placement.Input, _ []placement.Pull) {
			in.Strategy = func(string) allocation.Strategy { return allocation.External{} }
		}, 0},
		"caller is leaving": {func(in *placement.Input, _ []placement.Pull) { in.Members[3].Status = member.Leaving }, 0},
	} {
		d := newDeployment(t, 1, 3, 24)
		caller := mem("new", member.Up)
		caller.AppVersion, caller.Build = "1", "other"

		var pulls []placement.Pull
		for shard := range 24 {
			k := placement.Key{Type: "t", Shard: shard}
			row, _ := d.tab.Get(k)
			pulls = append(pulls, placement.Pull{Key: k, Epoch: row.Epoch, By: caller.ID})
		}
		d.members = append(d.members, caller)
		in := placement.Input{Table: d.tab, Members: d.members}
		tc.change(&in, pulls)

		ops := placement.Policy{MaxMoves: 100}.PlanPulls(in, pulls)
		if len(ops) != tc.want {
			t.Errorf("%s: got %d moves, want %d", name, len(ops), tc.want)
		}
		for _, op := range ops {
			if op.Kind != placement.BeginMove || op.Node != caller.ID {
				t.Errorf("%s: got %+v, want a move to the caller", name, op)
			}
		}
	}
}
