package workflow

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/sharding"
)

// Each suspension extends the history. A workflow that retries for a day would load thousands of obsolete
// records for every attempt, so its history is rewritten without them while it is suspended. The errors in those
// records may have personal data, so the history is also rewritten once no step is failing.

const (
	// A history is compacted after compactAfter suspensions, and one more for each compactPer finished steps.
	compactAfter = 8
	compactPer   = 8
	// compactedPlace is the place of the first record of such a history. Its Until counts the compactions.
	compactedPlace = "#compacted" + sideSuffix
)

// compactions returns how often the history has been compacted, which restarts the numbers of its writes.
func (h *history) compactions() int64 {
	if len(h.Steps) > 0 && h.Steps[0].Place == compactedPlace {
		return h.Steps[0].Until
	}
	return 0
}

// compacted returns the records of a sleeping or suspended workflow without the obsolete ones.
func (h *history) compacted() []record {
	lastOpen := map[string]int{}
	for i := range h.Steps {
		if h.Steps[i].Open > 0 {
			lastOpen[h.Steps[i].Place] = i
		}
	}
	kept := []record{{Place: compactedPlace, Name: changePrefix + "compacted", Until: h.compactions() + 1}}
	names, runs := map[string]string{}, map[string]int{}
	for i, r := range h.Steps {
		name := names[r.Place]
		switch {
		case r.isTransient():
		case strings.HasSuffix(r.Place, retriesSuffix),
			r.Open > 0 && i < lastOpen[r.Place] && strings.HasPrefix(name, stepPrefix) && cmp.Or(r.Name, name) == name:
			countRuns(runs, h.Steps[i:i+1])
		default:
			kept, names[r.Place] = append(kept, r), cmp.Or(r.Name, name)
		}
	}
	for _, place := range slices.Sorted(maps.Keys(runs)) {
		kept = append(kept, retriesRecord(place, h.Due, runs[place]))
	}
	if s := h.suspended(); s != nil {
		kept = append(kept, *s)
	}
	return kept
}

// hasObsoleteErrors reports whether h has the errors of attempts although it is not suspended for a retry.
func (h *history) hasObsoleteErrors() bool {
	if s := h.suspended(); s != nil && s.Name == retryingName {
		return false
	}
	return slices.ContainsFunc(h.Steps, func(r record) bool { return r.Place == suspensionPlace && r.Name == retryingName })
}

// isTransient reports whether r is obsolete once the workflow has been suspended again or has finished.
func (r *record) isTransient() bool {
	return r.Place == suspensionPlace || r.Place == wokenPlace || r.Place == compactedPlace
}

func decideCompact(h history, _ struct{}) ([]event, error) {
	if !h.Asleep {
		return nil, errReplaced
	}
	return h.rewritten(h.compacted(), event{Due: h.Due}), nil
}

// compact rewrites the history if that is worthwhile. It returns an error if the entity has to stop.
func (r *runner) compact(ctx context.Context) error {
	h, err := r.state(ctx)
	if err != nil || !h.Asleep {
		return err
	}
	suspensions, open := 0, 0
	for i := range h.Steps {
		if h.Steps[i].Place == suspensionPlace {
			suspensions++
		} else if h.Steps[i].Open > 0 || h.Steps[i].isSide() {
			open++
		}
	}
	if suspensions < compactAfter+(len(h.Steps)-suspensions-open)/compactPer && !h.hasObsoleteErrors() {
		return nil
	}
	if events, _ := decideCompact(h, struct{}{}); !r.b.fits(events) {
		return nil
	}
	if _, err := r.pass(ctx, &sharding.Call{Method: r.b.defs[r.b.compact.Name()], Request: struct{}{}}); errors.Is(err, sharding.ErrStop) {
		return err
	}
	return nil
}
