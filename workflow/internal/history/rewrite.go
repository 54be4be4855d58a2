package history

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

const (
	// A history is compacted after compactAfter suspensions, and one more for each compactPer finished steps.
	compactAfter = 8
	compactPer   = 8
)

// MaxWrite is the approximate size limit of an event, in bytes. A larger step or result is written on
// its own, which every store accepts.
const MaxWrite = 64 << 10

// Compactions returns how often the history has been compacted, which restarts the numbers of its writes.
func (h *History) Compactions() int64 {
	if len(h.Steps) > 0 && h.Steps[0].Place == compactedPlace {
		return h.Steps[0].Until
	}
	return 0
}

// NeedsCompaction reports whether enough records are obsolete, or any that may contain personal data.
func (h *History) NeedsCompaction() bool {
	suspensions, open := 0, 0
	for i := range h.Steps {
		if h.Steps[i].Place == SuspensionPlace {
			suspensions++
		} else if h.Steps[i].Open > 0 || h.Steps[i].IsSide() {
			open++
		}
	}
	return suspensions >= compactAfter+(len(h.Steps)-suspensions-open)/compactPer || h.hasObsoleteErrors()
}

// Compacted returns the records of a sleeping or suspended workflow without the obsolete ones.
func (h *History) Compacted() []Record {
	lastOpen := map[string]int{}
	for i := range h.Steps {
		if h.Steps[i].Open > 0 {
			lastOpen[h.Steps[i].Place] = i
		}
	}

	kept := []Record{{Place: compactedPlace, Name: ChangePrefix + "compacted", Until: h.Compactions() + 1}}
	names, runs := map[string]string{}, map[string]int{}
	for i, r := range h.Steps {
		name := names[r.Place]
		switch {
		case r.isTransient():
		case strings.HasSuffix(r.Place, RetriesSuffix),
			r.Open > 0 && i < lastOpen[r.Place] && strings.HasPrefix(name, StepPrefix) && cmp.Or(r.Name, name) == name:
			CountRuns(runs, h.Steps[i:i+1])
		default:
			kept, names[r.Place] = append(kept, r), cmp.Or(r.Name, name)
		}
	}

	for _, place := range slices.Sorted(maps.Keys(runs)) {
		kept = append(kept, RetriesRecord(place, h.Due, runs[place]))
	}
	if s := h.Suspended(); s != nil {
		kept = append(kept, *s)
	}
	return kept
}

// hasObsoleteErrors reports whether h has the errors of attempts although it is not suspended for a retry.
func (h *History) hasObsoleteErrors() bool {
	if s := h.Suspended(); s != nil && s.Name == RetryingName {
		return false
	}
	return slices.ContainsFunc(h.Steps, func(r Record) bool { return r.Place == SuspensionPlace && r.Name == RetryingName })
}

// Values of Record.Erasable.
const (
	ReplyErasable = 1 // the entity can be erased
	ReplyDropped  = 2 // the reply was deleted when the workflow finished
)

// Erased reports whether the workflow has to be deleted when it ends.
func (h *History) Erased() bool { return h.Cancel != nil && h.Cancel.Erase }

// Drops reports whether data must be deleted from the history when the workflow finishes.
func (h *History) Drops() bool {
	return h.Erased() || h.hasObsoleteErrors() || slices.ContainsFunc(h.Steps, func(s Record) bool { return s.Erasable == ReplyErasable })
}

// Remainder returns the events that are kept for a finished workflow.
func (h *History) Remainder() []Event {
	if h.Erased() && len(h.Watchers) == 0 {
		return nil
	}
	var steps []Record
	places := h.Places()
	for _, s := range h.Steps {
		if places[s.Place].Erasable != 0 {
			s.Erasable, s.Value, s.Text = ReplyDropped, Value{}, ""
		}
		if !s.isTransient() {
			steps = append(steps, s)
		}
	}
	return h.Rewritten(steps, Event{End: h.End})
}

// Rewritten returns the events of a history like h that has the given records and ends with last.
func (h *History) Rewritten(steps []Record, last Event) []Event {
	out := append(WithSecret(h.Secret, Event{Begun: h.Begun, Due: h.Due, Signals: h.Signals, Cancel: h.Cancel, Retry: h.Retried, Note: h.Note}), h.KeepWatchers()...)
	size := 0
	for _, s := range steps {
		last.Steps = append(last.Steps, s)
		size += s.Size() + len(s.Omitted) + len(s.Text) + 100
		if size >= MaxWrite {
			out = append(out, Event{Steps: last.Steps})
			last.Steps, size = nil, 0
		}
	}
	return append(out, last)
}
