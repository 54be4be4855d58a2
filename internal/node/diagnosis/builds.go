package diagnosis

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/problems"
)

// mismatchReportedFor is how long a changed Apply is reported.
const mismatchReportedFor = 24 * time.Hour

// checkBuilds reports the stored events that this build cannot read, and the snapshots with which it disagrees.
func (w *Watch) checkBuilds(_ context.Context, now time.Time) (found []problems.Problem) {
	if w.cfg.Builds == nil {
		return nil
	}

	for _, s := range w.cfg.Builds() {
		if len(s.Unreadable) > 0 {
			var events []string
			for _, e := range s.Unreadable {
				events = append(events, fmt.Sprintf("%s (version %d)", e.Name, e.Version))
			}
			found = append(found, problems.New(problems.EventsUnreadable, s.Type,
				"a later release has stored events of type %s that %s cannot read: %s", s.Type, w.self, joinNames(events)))
		}
		if now.Sub(s.Mismatch) < mismatchReportedFor {
			found = append(found, problems.New(problems.SnapshotsDiffer, s.Type,
				"%s computes other states of type %s than the snapshots of an earlier release", w.self, s.Type))
		}
	}
	return found
}
