package history

import "encoding/json"

// Address identifies a waiting step.
type Address struct {
	Type  string `json:"type"`
	ID    string `json:"id"`
	Place string `json:"p"`
	// Ticket distinguishes the rounds of a workflow, and workflows that reuse an ID.
	Ticket string `json:"ticket"`
}

// WatchersEvent returns the event that adds watchers. It repeats the fields that an older node would reset.
func (h *History) WatchersEvent(added []Address) Event {
	r := Record{Place: watchersPlace, Name: ChangePrefix + "watchers"}
	if len(added) > 0 {
		r.JSON, _ = json.Marshal(added) //nolint:errchkjson // only strings
	}
	return Event{Steps: []Record{r}, Block: h.Block, End: h.End}
}

// applyWatchers applies e and returns true if it is a result of WatchersEvent.
func (h *History) applyWatchers(e *Event) bool {
	if len(e.Steps) != 1 || e.Steps[0].Place != watchersPlace {
		return false
	}
	var added []Address
	if json.Unmarshal(e.Steps[0].JSON, &added) != nil {
		h.Watchers = nil
	}
	h.Watchers, h.End = append(h.Watchers, added...), e.End
	return true
}

// KeepWatchers returns the events that copy the watchers to the start of a new history.
func (h *History) KeepWatchers() []Event {
	if len(h.Watchers) == 0 {
		return nil
	}
	return []Event{new(History).WatchersEvent(h.Watchers)}
}
