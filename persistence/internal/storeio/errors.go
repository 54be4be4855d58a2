package storeio

import (
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// An unreadableError reports that the stored data of an entity cannot be read.
type unreadableError struct{ error }

// Unwrap returns the cause.
func (e unreadableError) Unwrap() error { return e.error }

// Unreadable marks err as caused by the stored data.
func Unreadable(err error) error { return unreadableError{err} }

// Unreadablef is like [Unreadable], but formats the error.
func Unreadablef(format string, args ...any) error {
	return unreadableError{fmt.Errorf(format, args...)}
}

// IsUnreadable reports whether err is caused by the stored data, so that retrying cannot help.
func IsUnreadable(err error) bool {
	_, ok := errors.AsType[unreadableError](err)
	return ok || errors.Is(err, journal.ErrCorrupt)
}

// Responded reports whether the store has processed an operation that returned err.
func Responded(err error) bool {
	_, duplicate := errors.AsType[*journal.DuplicateError](err)
	_, conflict := errors.AsType[*journal.ConflictError](err)
	return err == nil || errors.Is(err, journal.ErrSlow) || duplicate || conflict
}
