package persistence

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/bell"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// askAgainAfter is the minimum interval between queries about a slice whose projections are behind.
	askAgainAfter = 10 * time.Second
	// maxClockSkew is how much the times of events may differ from their order in a slice.
	maxClockSkew = time.Hour
)

// handled caches which events of a type the node's projections have handled and no longer need. Entities
// never wait for the database of a projection: they use what is known, and the type's goroutine asks for
// more.
type handled struct {
	wanted chan int // slices

	mu     sync.Mutex
	slices [journal.Slices]struct{ until, asked time.Time }
}

// handledUntil returns the latest time up to t before which all events of a slice were handled.
func (h *handled) handledUntil(slice int, t, now time.Time) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := &h.slices[slice]
	if !s.until.Before(t) {
		return t
	}
	if s.asked.IsZero() || now.Sub(s.asked) >= askAgainAfter {
		select {
		case h.wanted <- slice:
			s.asked = now
		default: // the queue is full
		}
	}
	return s.until
}

// run asks the projections about the requested slices.
func (h *handled) run(ctx context.Context, entityType string, follow []bell.Unhandled, timeout time.Duration, log *slog.Logger) {
	for {
		select {
		case slice := <-h.wanted:
			if until, ok := askProjections(ctx, entityType, follow, slice, timeout, log); ok {
				h.mu.Lock()
				h.slices[slice].until = until
				h.mu.Unlock()
			}
		case <-ctx.Done():
			return
		}
	}
}

// askProjections returns the time before which all projections have handled the events of a slice, with a margin for
// clock skew. ok is false if one of them fails to respond.
func askProjections(
	ctx context.Context, entityType string, follow []bell.Unhandled, slice int, timeout time.Duration, log *slog.Logger,
) (until time.Time, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, f := range follow {
		since, err := f(ctx, slice)
		if err != nil {
			log.DebugContext(ctx, "old events are kept, a projection does not say whether it needs them",
				slog.String("entity_type", entityType), slog.Int("slice", slice), slog.Any("error", err))
			return until, false
		}
		since = since.Add(-maxClockSkew)
		if until.IsZero() || since.Before(until) {
			until = since
		}
	}
	return until, true
}
