package workflow

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// The error of a Step is always rebuilt from its record, so the first run and a replay see the same error. For
// errors.Is and errors.As to work, the record describes the errors that it wrapped. The description is stored
// as the value of the outcome; see docs/internals/formats.md.

const (
	// maxCauses limits the wrapped errors that are recorded for a step.
	maxCauses = 100
	// maxCauseValue limits the encoded fields of one of them, in bytes.
	maxCauseValue = 1 << 10
)

// cause describes an error in the tree of a step's error.
type cause struct {
	// Type is its Go type, and Sum the hash of its text, or of its code if it is a rejection.
	Type string `json:"t"`
	Sum  string `json:"h"`
	// Value holds its fields if they survive a JSON round trip.
	Value json.RawMessage `json:"v,omitempty"`
}

func typeName(err error) string { return reflect.TypeOf(err).String() }

func errorSum(err error) string {
	identity := fmt.Sprint(err)               // does not panic for a nil pointer
	if r, ok := err.(*sharding.Refusal); ok { //nolint:errorlint // one node of the tree
		identity = r.Code
	}
	sum := sha256.Sum256([]byte(identity))
	return hex.EncodeToString(sum[:8])
}

// encodeCauses returns the description of err and the errors that it wraps.
func encodeCauses(err error) history.Value {
	b, _ := json.Marshal(causesOf(err)) // all values are valid JSON
	return history.Value{Bytes: b}
}

// encodeIdentities is encodeCauses without the fields of the errors, which is enough for errors.Is.
func encodeIdentities(err error) history.Value {
	causes := causesOf(err)
	for i := range causes {
		causes[i].Value = nil
	}
	b, _ := json.Marshal(causes) // as above
	return history.Value{Bytes: b}
}

func causesOf(err error) []cause {
	var causes []cause
	// Errors such as syscall.Errno match these through an Is method, without wrapping them.
	for _, sentinel := range []error{
		context.Canceled, context.DeadlineExceeded, errors.ErrUnsupported,
		fs.ErrExist, fs.ErrNotExist, fs.ErrPermission, os.ErrDeadlineExceeded,
	} {
		if errors.Is(err, sentinel) {
			causes = append(causes, cause{Type: typeName(sentinel), Sum: errorSum(sentinel)})
		}
	}
	causes = appendCauses(causes, err)
	return causes[:min(len(causes), maxCauses)]
}

func appendCauses(causes []cause, err error) []cause {
	if err == nil || len(causes) >= maxCauses {
		return causes
	}
	switch e := err.(type) { //nolint:errorlint // one node of the tree
	case *stepError:
		causes = append(causes, e.causes...)
	case *endError:
		causes = append(causes, e.causes...)
	case *permanentError, *sharding.Error:
	case *sharding.Refusal:
		causes = append(causes, cause{Type: typeName(err), Sum: errorSum(err)})
	default:
		causes = append(causes, cause{Type: typeName(err), Sum: errorSum(err), Value: restorableJSON(err)})
	}

	switch e := err.(type) { //nolint:errorlint // as above
	case interface{ Unwrap() error }:
		return appendCauses(causes, e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			causes = appendCauses(causes, inner)
		}
	}
	return causes
}

// restorableJSON returns err as JSON, or nil if decoding would not reproduce it.
func restorableJSON(err error) json.RawMessage {
	b, failed := json.Marshal(err)
	decoded := reflect.New(reflect.TypeOf(err))
	if failed != nil || len(b) > maxCauseValue || json.Unmarshal(b, decoded.Interface()) != nil || !reflect.DeepEqual(decoded.Elem().Interface(), err) {
		return nil
	}
	return b
}

// stepError is the recorded error of a Step.
type stepError struct {
	error

	x      *execution
	step   history.Record
	causes []cause
}

// stepError returns the error of a Step, or nil if it has a result.
func (x *execution) stepError(r *history.Record) error {
	err := outcomeError(&r.Outcome, "", "")
	var causes []cause
	if err == nil || json.Unmarshal(r.Bytes, &causes) != nil { // older histories have no causes
		return err
	}
	return &stepError{err, x, *r, causes}
}

// Unwrap returns the rejection.
func (e *stepError) Unwrap() error { return e.error }

// Is reports whether the step's error wrapped an error with the type and text of target.
func (e *stepError) Is(target error) bool { return hasCause(e.causes, target) }

func hasCause(causes []cause, target error) bool {
	name := typeName(target)
	return slices.ContainsFunc(causes, func(c cause) bool { return c.Type == name && c.Sum == errorSum(target) })
}

// As restores a wrapped error. If the step's error wrapped one of that type whose fields were not
// recorded, As blocks the workflow, because either result would be wrong.
func (e *stepError) As(target any) bool {
	if _, ok := target.(**sharding.Refusal); ok {
		return false // Unwrap returns it
	}
	name := reflect.TypeOf(target).Elem().String()
	i := slices.IndexFunc(e.causes, func(c cause) bool { return c.Type == name })
	if i < 0 {
		return false
	}
	if json.Unmarshal(e.causes[i].Value, target) == nil {
		return true
	}

	if !e.x.isStopped() {
		e.x.block(&history.Block{Place: e.step.Place, Code: true, Text: fmt.Sprintf(
			"errors.As cannot restore the %s returned by %q, because it does not survive a JSON round trip or exceeds %d bytes: inspect the error inside the step and return a rejection (sharding.Reject)",
			name, e.step.Name, maxCauseValue)})
	}
	return false
}

// endError is the recorded error of a workflow's function.
type endError struct {
	error

	causes []cause
}

// resultError returns the error of a finished workflow, or nil if it has a result.
func resultError(o *history.Outcome, entityType, id string) error {
	err := outcomeError(o, entityType, id)
	failure, ok := errors.AsType[*sharding.Error](err)
	var causes []cause
	if ok && json.Unmarshal(o.Bytes, &causes) == nil { // older histories have no causes
		failure.Err = &endError{failure.Err, causes}
	}
	return err
}

// Unwrap returns the rejection.
func (e *endError) Unwrap() error { return e.error }

// Is reports whether the function's error wrapped an error with the type and text of target.
func (e *endError) Is(target error) bool { return hasCause(e.causes, target) }
