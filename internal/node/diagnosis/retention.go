package diagnosis

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/problems"
)

// recordRetention stores the retention period of another member, and forgets former members. A value cannot
// change while its node runs, so it stays valid if a later query fails.
func (w *Watch) recordRetention(id member.NodeID, retention time.Duration) {
	view := w.cfg.Cluster.View()
	w.mu.Lock()
	defer w.mu.Unlock()

	maps.DeleteFunc(w.retentions, func(id member.NodeID, _ time.Duration) bool {
		_, isMember := view.Find(id)
		return !isMember
	})
	if w.retentions == nil {
		w.retentions = map[member.NodeID]time.Duration{}
	}
	w.retentions[id] = retention
}

// checkRetention reports members that keep command IDs for different periods. Only the leader does so.
func (w *Watch) checkRetention(context.Context, time.Time) []problems.Problem {
	if !w.cfg.Cluster.Leads() {
		return nil
	}
	type setting struct {
		node      string
		retention time.Duration
	}

	others := w.otherMembers()
	known := []setting{{w.self, w.cfg.Retention}}
	w.mu.Lock()
	for _, m := range others {
		known = append(known, setting{m.Name(), w.retentions[m.ID]})
	}
	w.mu.Unlock()

	known = slices.DeleteFunc(known, func(s setting) bool { return s.retention == 0 })
	slices.SortFunc(known, func(a, b setting) int {
		return cmp.Or(cmp.Compare(a.retention, b.retention), cmp.Compare(a.node, b.node))
	})
	if len(known) == 0 || known[0].retention == known[len(known)-1].retention {
		return nil
	}

	shortest, longest := known[0], known[len(known)-1]
	return []problems.Problem{problems.New(problems.RetentionDiffers, w.cfg.Name, "%s keeps command IDs for %s, but %s keeps them for %s",
		shortest.node, formatDuration(shortest.retention), longest.node, formatDuration(longest.retention))}
}
