package once

import (
	"context"
	"encoding/json"
	"fmt"
)

// Old stored data: release 8 discarded the results of Record if the handler of a conditional command had changed nothing, and stored
// later results in a separate series of records:
//
//	journal: result, void        series: result, null, result, null, ...
//
// This file reads such a series. New results always go into the journal.

// seriesID returns the ID of the nth record in the series of a Record, starting at 1.
func (v *Invocation) seriesID(record string, n int) string {
	return v.deriveID(fmt.Sprintf("polled %s %d", record, n), "")
}

// loadSeries looks for a later result of a Record whose result was discarded. v.writing and v.mu must be held.
func (v *Invocation) loadSeries(ctx context.Context, id string) {
	if _, found := v.kept[id]; found || !v.void[id] || v.aborted != nil || v.closed {
		return
	}
	length, last, err := v.lastOfSeries(ctx, id)
	var kept *Kept
	if err == nil && len(last) > 0 { // an erased record is empty
		err = json.Unmarshal(last, &kept)
	}
	if err != nil {
		v.abortOnStoreError(fmt.Errorf("reading the result of Record: %w", err))
		return
	}
	if kept != nil {
		v.inSeries = withEntry(v.inSeries, id, length)
		v.keepResult(id, *kept)
	}
}

// lastOfSeries returns the length of a Record's series, and its last record.
func (v *Invocation) lastOfSeries(ctx context.Context, id string) (length int, last []byte, err error) {
	exists := func(n int) (found bool) {
		var record []byte
		if err == nil {
			record, found, err = v.env.Store.Load(ctx, v.seriesID(id, n))
		}
		if found {
			length, last = n, record
		}
		return found
	}
	step := 1
	for exists(length + step) {
		step *= 2
	}

	for step /= 2; step > 0; step /= 2 {
		exists(length + step)
	}
	return length, last, err
}

// discardErased retires a command or a Record whose result has been erased. v.writing and v.mu must be held.
func (v *Invocation) discardErased(ctx context.Context, id string) {
	if length, ok := v.inSeries[id]; ok {
		_ = v.env.Store.Save(ctx, v.seriesID(id, length+1), []byte("null")) // the next run tries again
	} else {
		v.queueEntries(entry{ID: id, Void: true})
	}
}
