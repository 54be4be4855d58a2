package httpapi

import (
	"errors"
	"net/http"
	"slices"
)

// Error messages come from the program and may contain personal data. Routes that need no credentials replace
// them, unless the request has credentials.

// redactedText replaces a message that requires credentials.
const redactedText = "(details require a management token)"

// isAuthenticated reports whether a request has valid credentials.
func (s *service) isAuthenticated(r *http.Request) bool {
	_, rejected := s.guard.authenticate(r)
	return rejected == nil
}

func redact(text string) string {
	if text == "" {
		return ""
	}
	return redactedText
}

// redactError removes the cause of a server error, which may quote stored data.
func (s *service) redactError(r *http.Request, err error) error {
	p, ok := errors.AsType[*Problem](err)
	if !ok || p.Status < http.StatusInternalServerError || s.isAuthenticated(r) {
		return err
	}
	redacted := *p
	redacted.Detail = "the request has failed " + redactedText
	return &redacted
}

// redact removes the event that blocks the slice.
func (s *ProjectionSlice) redact() {
	s.Stuck, s.StuckEntity, s.StuckSeq = redact(s.Stuck), "", 0
}

// redact removes error messages and the reason for a cancellation. A waiting workflow's Why only lists its steps.
func (w *Workflow) redact() {
	if w.Stage != "waiting" {
		w.Why = redact(w.Why)
	}
	w.Reason, w.Steps = redact(w.Reason), slices.Clone(w.Steps)
	for i := range w.Steps {
		w.Steps[i].Error = redact(w.Steps[i].Error)
	}
}
