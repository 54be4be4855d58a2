package workflow

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

const (
	// A node logs at most maxUnreadWarnings workflows of a type in each unreadPeriod.
	maxUnreadWarnings = 10
	unreadPeriod      = time.Minute
	// maxUnreadNames limits the names of signals in a warning.
	maxUnreadNames = 5
)

// unreadSignals limits the warnings about finished workflows that have not received all their signals.
type unreadSignals struct {
	mu sync.Mutex
	// count is the number of such workflows since the period has started.
	count int
	since time.Time
}

// reportUnread logs the signals that a finished workflow has not received. Their senders believe that they were
// delivered.
func (b *hostedType) reportUnread(ctx context.Context, id string, h *history.History) {
	if h.Unreceived == 0 || h.Erased() || !b.admitUnread() {
		return
	}
	var names []string
	for _, s := range h.UnreceivedSignals(nil) {
		if len(names) < maxUnreadNames && !slices.Contains(names, s.Name) {
			names = append(names, s.Name)
		}
	}
	b.log.WarnContext(ctx, "workflow has finished without receiving all its signals", slog.String("entity_type", b.name), slog.String("entity_id", id),
		slog.Int("signals", h.Unreceived), slog.Any("names", names))
}

// admitUnread reports whether a workflow may be logged. The others are counted at the end of the period.
func (b *hostedType) admitUnread() bool {
	u := &b.unread
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.count <= maxUnreadWarnings && time.Since(u.since) >= unreadPeriod {
		u.count, u.since = 0, time.Now()
	}

	u.count++
	if u.count == maxUnreadWarnings+1 {
		time.AfterFunc(unreadPeriod-time.Since(u.since), func() {
			u.mu.Lock()
			omitted := u.count - maxUnreadWarnings
			u.count = 0
			u.mu.Unlock()
			if b.life.Err() == nil {
				b.log.Warn("more workflows have finished without receiving all their signals", slog.String("entity_type", b.name), slog.Int("workflows", omitted))
			}
		})
	}
	return u.count <= maxUnreadWarnings
}
