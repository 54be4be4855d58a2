package httpapi

import (
	"context"
	"net/http"
	"slices"
	"time"
)

// ReactionStatus is the progress of a reaction.
type ReactionStatus struct {
	Name string `json:"name"`
	// Formerly is the original name of a renamed reaction, which appears in logs and metrics.
	Formerly   string `json:"formerly,omitempty"`
	EntityType string `json:"entityType"`
	// Behind is the number of unhandled events. More is true if that is only a lower bound.
	Behind int  `json:"behind"`
	More   bool `json:"more"`
	// LagMs is the age of the oldest unhandled event, in milliseconds.
	LagMs int64 `json:"lagMs"`
	// LastEvent is when the newest event that the reaction has passed was stored, or zero.
	LastEvent time.Time `json:"lastEvent,omitzero"`
	// Defect describes events that the reaction may have missed. It is empty if there are none.
	Defect string `json:"defect,omitempty"`
	// Events lists the events that are failing, followed by the latest that were rejected or skipped.
	Events []ReactionEvent `json:"events"`
}

// ReactionEvent is an event that a reaction has not handled successfully.
type ReactionEvent struct {
	// State is "failing", "rejected" or "skipped". Since is when the event entered that state.
	State string    `json:"state"`
	Since time.Time `json:"since"`
	// Entity and Seq identify the event. They are omitted without credentials.
	Entity string `json:"entity,omitempty"`
	Seq    uint64 `json:"seq,omitempty"`
	// Cause is the error of a failing event, or the code of a rejection.
	Cause string `json:"cause,omitempty"`
}

// ScheduleStatus is the state of a schedule.
type ScheduleStatus struct {
	Name string `json:"name"`
	// Formerly is the original name of a renamed schedule, which appears in logs and metrics.
	Formerly   string `json:"formerly,omitempty"`
	Expression string `json:"expression"`
	Zone       string `json:"zone"`
	// Next is the first occurrence that has not started, in the schedule's time zone.
	Next time.Time `json:"next,omitzero"`
	// Current is the unfinished run, and Last is the previous one. Each is zero if there is none.
	Current ScheduleRun `json:"current,omitzero"`
	Last    ScheduleRun `json:"last,omitzero"`
}

// ScheduleRun is one run of a schedule, including its retries.
type ScheduleRun struct {
	// Due is the time that the function receives.
	Due time.Time `json:"due"`
	// State is "running", "failing", "succeeded", "rejected" or "skipped".
	State string `json:"state"`
	// Manual is set if an operator has requested the run.
	Manual bool `json:"manual,omitempty"`
	// Failures is the number of failed calls. Cause is the last error of a failing run.
	Failures int    `json:"failures,omitempty"`
	Cause    string `json:"cause,omitempty"`
	// Finished is zero until the run has finished.
	Finished time.Time `json:"finished,omitzero"`
}

// handleReactions handles GET /cluster/reactions.
func (s *service) handleReactions(w http.ResponseWriter, r *http.Request) error {
	return listBackground(s, w, r, "reactions", Background.Reactions, func(status *ReactionStatus) {
		status.Events = slices.Clone(status.Events)
		for i := range status.Events {
			e := &status.Events[i]
			e.Entity, e.Seq, e.Cause = "", 0, redact(e.Cause)
		}
	})
}

// handleSchedules handles GET /cluster/schedules.
func (s *service) handleSchedules(w http.ResponseWriter, r *http.Request) error {
	return listBackground(s, w, r, "schedules", Background.Schedules, func(status *ScheduleStatus) {
		status.Current.Cause = redact(status.Current.Cause)
	})
}

// listBackground responds with a list under the given name. It calls hide for each item unless the request has credentials.
func listBackground[T any](s *service, w http.ResponseWriter, r *http.Request, name string, list func(Background, context.Context) ([]T, error), hide func(*T)) error {
	if _, err := strictQuery(r); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(r.Context(), contentsWait)
	defer cancel()
	found, err := list(s.Background, ctx)
	if err != nil {
		return s.redactError(r, err)
	}

	found = append([]T{}, found...)
	if !s.isAuthenticated(r) {
		for i := range found {
			hide(&found[i])
		}
	}
	WriteJSON(w, http.StatusOK, map[string][]T{name: found})
	return nil
}
