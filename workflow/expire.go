package workflow

import (
	"context"
	"encoding/json"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/sweep"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// DefaultKeepEnded is the default of Settings.KeepEnded.
const DefaultKeepEnded = 30 * 24 * time.Hour

const (
	// A node looks for old histories firstSweep after its start, and then once a day.
	firstSweep = 5 * time.Minute
	nextSweep  = 24 * time.Hour
	// retrySweep replaces nextSweep after an error.
	retrySweep = time.Hour
	// sweepAtOnce limits the concurrent deletions.
	sweepAtOnce = 4
)

// decideExpire returns an empty history for a workflow that finished before a time.
func decideExpire(h history.History, before int64) ([]history.Event, error) {
	if h.End == nil || h.End.At >= before {
		return nil, errReplaced
	}
	return nil, nil
}

// newSweep returns the sweep that deletes the histories of workflows that finished long ago, or nil if they are
// kept forever.
func (b *hostedType) newSweep(node *sweep.Node, store journal.Journal, shards int) *sweep.Sweep {
	if b.settings.KeepEnded <= 0 {
		return nil
	}
	return node.New(sweep.Config{
		Type: b.name, Shards: shards, Store: store, After: b.settings.KeepEnded, Held: b.recovery.Held, Now: b.now, Logger: b.log,
		First: firstSweep, Every: nextSweep, Retry: retrySweep, AtOnce: sweepAtOnce, Select: finishedAt, Delete: b.deleteFinished,
	})
}

// finishedAt reports whether an event finishes its workflow, and returns the earliest time that decideExpire
// considers to be later than the end.
func finishedAt(e *journal.Tailed) (time.Time, bool) {
	var wrote history.Event
	if json.Unmarshal(e.Payload, &wrote) != nil || wrote.End == nil {
		return time.Time{}, false
	}
	return time.UnixMilli(wrote.End.At + 1).UTC(), true
}

// deleteFinished deletes a history. A rejection means that it was deleted already, and the ID may have been reused.
func (b *hostedType) deleteFinished(ctx context.Context, r sharding.Router, c sweep.Candidate, before time.Time) (bool, error) {
	_, err := b.expire.Ask(ctx, r, c.ID, before.UnixMilli())
	if _, rejected := sharding.AsRefusal(err); rejected {
		return false, nil
	}
	return err == nil, err
}
