package cluster

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

const (
	// stallAfter is how long the members must stay the same before an update counts as stalled.
	stallAfter = time.Minute
	// abandonAfter is how long members may run the same mix of versions before their versions are
	// ignored.
	abandonAfter = 15 * time.Minute
)

// versionMix measures how long the members have been running different app versions, which blocks
// rebalancing. A mix can be permanent, as with a canary or a rollout that was undone. A new leader
// restarts the measurement.
type versionMix struct {
	members  []member.Member // at the last call of observe
	versions []string        // their distinct versions, sorted
	began    time.Time       // when versions last changed
	changed  time.Time       // when members last changed
	state    placement.Progress
}

// observe records the current members and updates m.state. The state advances only while the set
// of versions stays the same, so scaling a permanent mix does not move shards back and forth.
func (m *versionMix) observe(members []member.Member, now time.Time) {
	if !slices.EqualFunc(m.members, members, func(a, b member.Member) bool { return a.ID == b.ID && a.Status == b.Status }) {
		m.members, m.changed = slices.Clone(members), now
		versions := make([]string, len(members))
		for i := range members {
			versions[i] = members[i].AppVersion
		}
		slices.Sort(versions)
		versions = slices.Compact(versions)
		if !slices.Equal(versions, m.versions) {
			m.versions, m.began, m.state = versions, now, placement.Progressing
		}
	}

	switch {
	case len(m.versions) < 2:
	case now.Sub(m.began) >= abandonAfter:
		m.state = placement.Abandoned
	case now.Sub(m.changed) >= stallAfter:
		m.state = placement.Stalled
	}
}
