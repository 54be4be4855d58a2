package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

// statuses maps the error codes of entity calls to HTTP statuses. 429 and 503 mean that the call
// has not run. 500, 502 and 504 mean that it may have.
var statuses = map[sharding.Code]int{ //nolint:gochecknoglobals // a constant
	sharding.Malformed:     http.StatusBadRequest,
	sharding.TooLarge:      http.StatusRequestEntityTooLarge,
	sharding.CommandReused: http.StatusUnprocessableEntity,
	sharding.Overloaded:    http.StatusTooManyRequests,
	sharding.Unavailable:   http.StatusServiceUnavailable,
	sharding.Dropped:       http.StatusServiceUnavailable,
	sharding.Stopped:       http.StatusServiceUnavailable,
	sharding.UnknownMethod: http.StatusServiceUnavailable,
	sharding.UnknownType:   http.StatusServiceUnavailable,
	sharding.Lost:          http.StatusBadGateway,
	sharding.Timeout:       http.StatusGatewayTimeout,
}

// ProblemOf converts an error to the Problem that a client should see:
//
//   - If err is or wraps a [*Problem], the result is that Problem.
//   - If an entity rejected the call, the status is 409 and the code is the one passed
//     to [sharding.Reject].
//   - If a call to an entity failed, the status depends on the error's [sharding.Code].
//   - For any other error, the status is 500.
//
// A client may retry if the Problem is Retryable, or if the request has an idempotency key.
func ProblemOf(err error) Problem {
	if p, ok := errors.AsType[*Problem](err); ok {
		return *p
	}
	code := sharding.CodeOf(err)
	if refusal, ok := sharding.AsRefusal(err); ok {
		return Problem{
			Status: http.StatusConflict, Code: refusal.Code, Detail: refusal.Detail(),
			MayHaveRun: code != "" && sharding.MayHaveRun(err), // a rejection alone changes nothing
		}
	}

	p := Problem{MayHaveRun: sharding.MayHaveRun(err)}
	if code == "" && errors.Is(err, context.DeadlineExceeded) {
		code = sharding.Timeout
	}
	p.Status, p.Code = cmp.Or(statuses[code], http.StatusInternalServerError), string(code)
	switch p.Status {
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		if p.MayHaveRun { // because of another error joined into err
			p.Status, p.Code = http.StatusBadGateway, string(sharding.Lost)
			break
		}
		p.Retryable, p.RetryAfter = true, time.Second
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge:
		if called, ok := errors.AsType[*sharding.Error](err); ok && called.Err != nil {
			p.Detail = called.Err.Error()
		}
	case http.StatusUnprocessableEntity:
		p.Detail = "the idempotency key was already used for a different request: a new request needs a new key"
	case http.StatusInternalServerError:
		p.Code, p.Detail = cmp.Or(p.Code, "internal"), "the request failed; see the logs of the node"
	}
	return p
}
