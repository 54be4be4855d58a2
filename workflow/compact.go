package workflow

import (
	"context"
	"errors"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// Each suspension extends the history. A workflow that retries for a day would load thousands of obsolete
// records for every attempt, so its history is rewritten without them while it is suspended. The errors in those
// records may have personal data, so the history is also rewritten once no step is failing.

func decideCompact(h history.History, _ struct{}) ([]history.Event, error) {
	if !h.Asleep {
		return nil, errReplaced
	}
	return h.Rewritten(h.Compacted(), history.Event{Due: h.Due}), nil
}

// compact rewrites the history if that is worthwhile. It returns an error if the entity has to stop.
func (r *runner) compact(ctx context.Context) error {
	h, err := r.state(ctx)
	if err != nil || !h.Asleep || !h.NeedsCompaction() {
		return err
	}
	if events, _ := decideCompact(h, struct{}{}); !r.hosted.fitsInOneWrite(events) {
		return nil
	}
	if _, err := r.forwardToEntity(ctx, &sharding.Call{Method: r.hosted.defs[r.hosted.compact.Name()], Request: struct{}{}}); errors.Is(err, sharding.ErrStop) {
		return err
	}
	return nil
}
