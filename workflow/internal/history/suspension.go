package history

import (
	"encoding/json"
	"slices"
	"strings"
	"time"
)

// Suspension is the value of a suspension record.
type Suspension struct {
	// Retried is the history's field of that name. If it changes, the failures no longer count.
	Retried int64           `json:"retried,omitempty"`
	Steps   []SuspendedStep `json:"steps"`
}

// SuspendedStep is the stored form of an activeStep of package workflow.
type SuspendedStep struct {
	Place    string        `json:"p"`
	Text     string        `json:"x,omitempty"`
	Since    int64         `json:"t,omitempty"`
	Attempts int           `json:"n,omitempty"`
	Error    string        `json:"e,omitempty"`
	Next     int64         `json:"next,omitempty"`
	Timeout  time.Duration `json:"timeout,omitempty"`
	// Outside is set if the failure is that the step could not join the queue of a Limit. Attempts includes it.
	Outside bool `json:"outside,omitempty"`
}

// Suspended returns the record with which the workflow is currently suspended, or nil.
func (h *History) Suspended() *Record {
	if n := len(h.Steps); h.Asleep && n > 0 && h.Steps[n-1].Place == SuspensionPlace && h.Steps[n-1].At == h.Due {
		return &h.Steps[n-1]
	}
	return nil
}

// Suspension decodes the value of a suspension record.
func (r *Record) Suspension() (s Suspension) {
	_ = json.Unmarshal(r.JSON, &s) // without a value, the steps start with no failures
	return s
}

// Awaits reports whether the workflow is waiting for another workflow or a condition.
func (h *History) Awaits() bool {
	var open map[string]bool
	for i := range h.Steps {
		if place, ok := strings.CutSuffix(h.Steps[i].Place, AwaitsSuffix); ok {
			if open == nil {
				open = map[string]bool{}
			}
			open[place] = true
		} else {
			delete(open, h.Steps[i].Place)
		}
	}
	if s := h.Latest(SuspensionPlace); open == nil && s.Place != "" { // Old stored data: release 7 has recorded no marks
		return slices.ContainsFunc(s.Suspension().Steps, func(step SuspendedStep) bool { return step.Since == 0 && h.Latest(step.Place).Place == "" })
	}
	return len(open) > 0
}
