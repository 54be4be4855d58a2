package workflow

import (
	"context"
	"errors"
	"strings"

	"github.com/holdfast-go/holdfast/internal/encoding/safeurl"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// Errors returned by this package. They are rejections (see [sharding.Reject]), so
// errors.Is matches them even if they come from another node or from a workflow's recorded
// history.
var (
	// ErrReused is returned by Start if a workflow with the same ID was started with a different
	// input.
	ErrReused = sharding.Reject("workflow-reused")
	// ErrCancelled is returned by steps after Cancel, and by Wait if the workflow's function
	// returned ErrCancelled.
	ErrCancelled = sharding.Reject("workflow-cancelled")
	// ErrTimeout is returned by Receive if no signal arrives in time.
	ErrTimeout = sharding.Reject("workflow-timeout")
	// ErrNotFound is returned if there is no workflow with the given ID.
	ErrNotFound = sharding.Reject("workflow-not-found")
	// ErrOver is returned when a finished workflow is sent a signal or canceled.
	ErrOver = sharding.Reject("workflow-over")
	// ErrTerminated is returned by Wait after Terminate.
	ErrTerminated = sharding.Reject("workflow-terminated")
	// ErrBlocked is returned by Erase if the workflow is blocked, so that its data remains.
	ErrBlocked = sharding.Reject("workflow-blocked")
	// ErrSignals is returned by Send if the workflow already has [MaxSignals] signals that it
	// has not received yet.
	ErrSignals = sharding.Reject("workflow-signals-full")
	// ErrFailed is returned by Wait if the workflow's function returned an ordinary error
	// rather than a rejection. The message includes the text of the function's error.
	ErrFailed = sharding.Reject("workflow-failed")
	// ErrTooLarge is returned if an input, result or signal exceeds [MaxValue] bytes.
	ErrTooLarge = sharding.Reject("workflow-value-too-large")
)

// ErrInterrupted matches the error of a [Step] with [GiveUpAfter] whose last attempt was lost in a
// crash or a shutdown. That attempt may have taken effect. ErrInterrupted also matches the
// context.Cause of an attempt that has outlived its shard and is canceled for such a reason.
var ErrInterrupted = errors.New("the attempt was interrupted")

// errNotOver is returned when an unfinished workflow cannot be erased yet.
var errNotOver = sharding.Reject("workflow-not-over")

// errReplaced: a newer run of the function exists, here or on another node.
var errReplaced = sharding.Reject("workflow-replaced")

// Codes of outcomes that stand for errors of package context.
const (
	codeDeadline = "context-deadline"
	codeCanceled = "context-canceled"
)

// maxText bounds the text of a recorded error, in bytes.
const maxText = 4 << 10

// Permanent marks err as not worth retrying. If the function of a [Step] returns such an
// error, Step records the error and returns it to the workflow. Rejections
// (sharding.Reject) are never retried, so they do not need Permanent. See [Step] for how to
// inspect the returned error.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err}
}

type permanentError struct{ error }

// Unwrap returns the cause.
func (e *permanentError) Unwrap() error { return e.error }

// Again restarts a workflow with a new input and an empty history. The workflow's function
// requests the restart by returning Again(newInput) as its error. The argument must have
// the function's input type.
//
// Use Again in workflows that run indefinitely, such as subscriptions, to keep their
// history short. Each pass through the function is called a round. Signals that the
// workflow has not received yet carry over to the next round.
//
// The restart stores the new input, the workflow's original input and the carried-over
// signals in one write. If that write exceeds the store's size limit, which is 397 KiB
// on DynamoDB, the workflow enters the [Blocked] stage.
func Again(in any) error { return &againError{in} }

type againError struct{ in any }

func (*againError) Error() string { return "workflow: restart with a new input" }

// permanentOutcome returns the outcome for an error after which another attempt would make no difference.
func permanentOutcome(err error) (out history.Outcome, ok bool) {
	if refusal, ok := sharding.AsRefusal(err); ok {
		message := err.Error() // with the context that the function has added
		if called, ok := errors.AsType[*sharding.Error](err); ok {
			message = strings.Replace(message, called.Error(), refusal.Text, 1)
		}
		return history.Outcome{Code: refusal.Code, Text: errorText(message)}, true
	}
	if p, ok := errors.AsType[*permanentError](err); ok {
		return history.Outcome{Code: codeOf(ErrFailed), Text: errorText(p.Error())}, true
	}
	return history.Outcome{}, false
}

func codeOf(refusal error) string {
	r, _ := sharding.AsRefusal(refusal)
	return r.Code
}

// rejectionOutcome returns the outcome for a rejection by this package.
func rejectionOutcome(refusal error) history.Outcome {
	r, _ := sharding.AsRefusal(refusal)
	return history.Outcome{Code: r.Code, Text: storableText(r.Text)}
}

// errorText returns the message of an error as it can be stored, without the credentials in its URLs.
func errorText(message string) string { return storableText(safeurl.Text(message)) }

// storableText returns s as it can be stored: valid and not too long.
func storableText(s string) string {
	if len(s) > maxText {
		s = s[:maxText] + "…"
	}
	return strings.ToValidUTF8(s, "�")
}

// outcomeError returns the recorded error, nil for a value.
func outcomeError(o *history.Outcome, entityType, id string) error {
	switch o.Code {
	case "":
		return nil
	case codeDeadline:
		return &contextError{o.Text, context.DeadlineExceeded}
	case codeCanceled:
		return &contextError{o.Text, context.Canceled}
	}

	refusal := &sharding.Refusal{Code: o.Code, Text: o.Text}
	if entityType == "" {
		return refusal
	}
	code := sharding.Rejected
	if string(o.Bytes) == halfDone {
		code = sharding.Failed
	}
	return &sharding.Error{Code: code, Type: entityType, ID: id, Err: refusal}
}

// contextError is a recorded error of package context.
type contextError struct {
	text  string
	cause error
}

func (e *contextError) Error() string { return e.text }
func (e *contextError) Unwrap() error { return e.cause }

// contextOutcome returns the outcome of a wait whose context is done.
func contextOutcome(cause error) history.Outcome {
	if errors.Is(cause, context.DeadlineExceeded) {
		return history.Outcome{Code: codeDeadline, Text: storableText(cause.Error())}
	}
	return history.Outcome{Code: codeCanceled, Text: storableText(cause.Error())}
}
