package workflow

import (
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// remindersOf returns one entry for the shard's index while the workflow is unfinished or has watchers.
func remindersOf(h history.History) []persistence.Reminder {
	due := int64(history.AwakeDue)
	switch s := h.Suspended(); {
	case h.Begun == nil || (h.End != nil && len(h.Watchers) == 0):
		return nil
	case h.End != nil:
		due = history.NotifyingDue
	case h.NeedsOperator():
		due = history.BlockedDue
	case s != nil && s.Name == history.RetryingName:
		due = history.RetryingDue
	case s != nil:
		due = history.SuspendedDue
	case h.Asleep:
		due = h.Due
	}
	return []persistence.Reminder{{Name: "run", Due: time.UnixMilli(due)}}
}
