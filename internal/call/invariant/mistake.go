package invariant

import (
	"errors"
	"sync"
)

// A MistakeError describes a mistake in a user's function, which a test kit would find again in every call.
type MistakeError struct {
	// Function identifies the function within the program.
	Function string
	Err      error
}

// Error implements error.
func (e *MistakeError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *MistakeError) Unwrap() error { return e.Err }

// Mistakes lets a test kit report each function once. Its zero value is empty, and it is safe for concurrent use.
type Mistakes struct{ functions sync.Map }

// Add records a problem. It returns false if that is a [MistakeError] whose function has been recorded before.
func (m *Mistakes) Add(problem error) bool {
	mistake, ok := errors.AsType[*MistakeError](problem)
	if !ok {
		return true
	}

	_, repeated := m.functions.LoadOrStore(mistake.Function, true)
	return !repeated
}
