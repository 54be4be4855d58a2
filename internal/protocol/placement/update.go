package placement

import (
	"maps"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Update describes the current rolling update, or the most recent one if none is in
// progress. The table tracks updates separately for each role.
type Update struct {
	// Number identifies the update. It is incremented when members start to run different
	// app versions. It does not change when the update finishes, so the update's move
	// counts remain available until the next one starts.
	Number uint32
	// Had is the number of members that could own shards when the update started. Once
	// that many members run the new version, they can take over all shards.
	Had int
	// Mixed reports whether the members currently run different app versions.
	Mixed bool
}

// next returns the update after a change of the members.
func (u Update) next(members []member.Member, role string) Update {
	version, have, mixed := "", false, false
	for _, m := range members {
		if !m.HasRole(role) || (m.Status != member.Joining && m.Status != member.Up && m.Status != member.Leaving) {
			continue
		}
		if have && member.CompareVersions(m.AppVersion, version) != 0 {
			mixed = true
			break
		}
		version, have = m.AppVersion, true
	}

	if mixed && !u.Mixed {
		u.Number++
		u.Had = countOlderMembers(members, role)
	}
	u.Mixed = mixed
	return u
}

// countOlderMembers counts the members with older versions. The update begins with the first member of the newest
// version, which is Joining or the only one.
func countOlderMembers(members []member.Member, role string) int {
	newest, first := "", true
	for _, m := range members {
		if m.HasRole(role) && (m.Status == member.Joining || m.Status == member.Up) && (first || member.CompareVersions(m.AppVersion, newest) > 0) {
			newest, first = m.AppVersion, false
		}
	}
	n := 0
	for _, m := range members {
		if m.HasRole(role) && m.Status == member.Up && member.CompareVersions(m.AppVersion, newest) < 0 {
			n++
		}
	}
	return n
}

// Watch detects the start and the end of rolling updates. Call it whenever the members
// change.
func (t *Table) Watch(members []member.Member) {
	seen := map[string]bool{}
	for _, tr := range t.types {
		if !seen[tr.role] {
			seen[tr.role] = true
			if u := t.updates[tr.role].next(members, tr.role); u != (Update{}) {
				t.updates[tr.role] = u
			}
		}
	}
}

// Update returns the rolling update of the members that may own shards of a type.
func (t *Table) Update(name string) Update { return t.updates[t.Role(name)] }

// Updates returns all updates by role, for snapshots.
func (t *Table) Updates() map[string]Update { return maps.Clone(t.updates) }

// SetUpdates replaces the updates by those of a snapshot.
func (t *Table) SetUpdates(by map[string]Update) {
	clear(t.updates)
	maps.Copy(t.updates, by)
}
