package experiment

import (
	"context"
	"errors"
)

const (
	causeExpiredToken = "a token has expired, or the service has lost a login or its signing key; use tokens that outlast the run"
	causeLostLogins   = "the new nodes reject every session, so logins or their signing key were lost, unless all tokens have just expired"
)

// unauthorizedError reports that repeated requests got a 401, so their data could not be checked.
type unauthorizedError struct {
	*violationError

	// originals are the exchanges whose repetition was rejected.
	originals []*exchange
	// allSessions is set if the violation's line of the file was rejected in every session.
	allSessions bool
}

// Unwrap returns the violation of one of the requests.
func (e *unauthorizedError) Unwrap() error { return e.violationError }

// summarizeRejections returns an [unauthorizedError] if any request was rejected. denied[i] is the 401 for all[i], or nil.
func summarizeRejections(all, denied []*exchange) error {
	acceptedLines := map[int]bool{}
	for i, before := range all {
		if denied[i] == nil {
			acceptedLines[before.request.Line] = true
		}
	}

	var e unauthorizedError
	for i, before := range all {
		if denied[i] == nil {
			continue
		}

		e.originals = append(e.originals, before)
		if !e.allSessions {
			e.violationError = denied[i].newViolation(ruleExpected, before.describeResponse())
			e.original, e.cause, e.transient = before, causeExpiredToken, true
			e.allSessions = !acceptedLines[before.request.Line]
		}
	}

	if len(e.originals) == 0 {
		return nil
	}
	return &e
}

// repeatUntilAuthorized is like repeatRequests, but retries the requests that get a 401, because logins may be in a view
// that is behind. If some are never accepted, it returns the first error, because more tokens can expire in the meantime.
func (r *run) repeatUntilAuthorized(ctx context.Context, all round) error {
	var first *unauthorizedError
	err := r.retry(ctx, catchUp, func() error {
		err := r.repeatRequests(ctx, all)
		if e, ok := errors.AsType[*unauthorizedError](err); ok {
			if first == nil {
				first = e
			}
			first.allSessions = first.allSessions && len(e.originals) == len(first.originals)
			all.requests = e.originals
		}
		return err
	})

	if err == nil || first == nil || ctx.Err() != nil {
		return err
	}
	return first
}

// postponeUnauthorized keeps a 401 for the end of the run, so that the remaining checks can still find a loss.
// It returns any other error.
func (r *run) postponeUnauthorized(err error) error {
	v, ok := errors.AsType[*violationError](err)
	if !ok || v.cause != causeExpiredToken {
		return err
	}

	if r.unauthorized == nil {
		r.unauthorized = v
	}
	return nil
}
