package placement

import "github.com/holdfast-go/holdfast/cluster/member"

// Follow returns Assign ops that can be applied together with the given Release ops.
// Doing both in one update shortens the time that calls wait for the new owner.
//
// A released shard is assigned to its planned next owner if all of these conditions hold:
//
//   - That member is eligible, as defined by [Plan].
//   - No other eligible member runs a newer app version.
//   - The shard is not pinned to a different member.
//
// The remaining shards are assigned by the next call to Plan.
func Follow(in Input, releases []Op) []Op {
	pl := planner{in: in}
	var out []Op
	for _, op := range releases {
		row, ok := in.Table.Get(op.Key)
		// The release must complete the current move, whose destination must not conflict with a pin.
		if !ok || op.Kind != Release || row.State != Moving || row.Epoch != op.Epoch || row.To == "" || (row.Pinned != "" && row.Pinned != row.To) {
			continue
		}
		tr := in.Table.types[op.Key.Type]
		if Wanted(in.Members, op.Key.Type, len(tr.rows)) == 0 && pl.wouldChooseAgain(row.To, op.Key.Type, tr) {
			out = append(out, Op{Kind: Assign, Key: op.Key, Node: row.To})
		}
	}
	return out
}

// wouldChooseAgain reports whether the planned next owner of a moving shard would be chosen again.
func (pl *planner) wouldChooseAgain(to member.NodeID, name string, tr *typeRows) bool {
	var version, newest string
	found, first := false, true
	for _, m := range pl.in.Members {
		if !pl.mayOwn(m, name, tr) {
			continue
		}
		if m.ID == to {
			version, found = m.AppVersion, true
		}
		if first || member.CompareVersions(m.AppVersion, newest) > 0 {
			newest, first = m.AppVersion, false
		}
	}
	return found && member.CompareVersions(version, newest) == 0
}

// mayOwn reports whether a member may get shards of a type.
func (pl *planner) mayOwn(m member.Member, name string, tr *typeRows) bool {
	return m.Status == member.Up && m.Hosts(name, tr.role, len(tr.rows)) && pl.cordonOf(m.ID) == Open && !pl.isSuspended(m.ID)
}
