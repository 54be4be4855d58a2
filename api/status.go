package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
)

// statusKey is the context key of a *chosenStatus.
type statusKey struct{}

// chosenStatus holds the argument of SetStatus.
type chosenStatus struct{ atomic.Int64 }

// SetStatus selects the status of the response, if the function of a [HandleFunc] route succeeds. ctx is the
// function's context. The status must be one of the route's [Options.Statuses], or the request fails with status
// 500. SetStatus has no effect outside of a function route.
func SetStatus(ctx context.Context, status int) {
	if chosen, ok := ctx.Value(statusKey{}).(*chosenStatus); ok {
		chosen.Store(int64(status))
	}
}

// setStatuses applies Options.Statuses, and panics if they do not fit the route.
func (rt *route) setStatuses() {
	statuses := rt.mux.options.Statuses
	if len(statuses) == 0 || rt.verb == http.MethodGet {
		return
	}
	for _, status := range statuses {
		if status < 200 || status > 299 {
			misuse("%s: Options.Statuses must be 200 to 299; got %d", rt, status)
		}
	}
	if len(statuses) > 1 && !rt.isFunction() {
		misuse("%s: only a route of HandleFunc can choose among several Options.Statuses", rt)
	}
	rt.status, rt.otherStatuses = statuses[0], slices.Clone(statuses[1:])
}

// statusFor returns the status of a function's successful response.
func (rt *route) statusFor(chosen *chosenStatus) (int, error) {
	if chosen.Load() == 0 {
		return rt.status, nil
	}
	status := int(chosen.Load())
	if status != rt.status && !slices.Contains(rt.otherStatuses, status) {
		err := fmt.Errorf("api: SetStatus: the status must be in Options.Statuses of %s; got %d", rt, status)
		return 0, failedError{error: err, ran: rt.verb != http.MethodGet}
	}
	return status, nil
}

// hasContent reports whether a successful response has a body.
func (rt *route) hasContent(status int) bool {
	return status != http.StatusNoContent && status != http.StatusResetContent && (!rt.emptyReply() || rt.workflow)
}

// rejectCallOptions panics if the route has an option that only Handle and HandleFunc support.
func (rt *route) rejectCallOptions() {
	if o := rt.mux.options; o.KeyField != "" || o.KeyHeader != "" || len(o.Statuses) > 0 {
		misuse("%s: Options.KeyField, KeyHeader and Statuses apply only to Handle and HandleFunc", rt)
	}
}
