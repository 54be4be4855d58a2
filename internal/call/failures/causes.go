package failures

// A cause marks a kind of failure in the chain of an error. Replies identify a cause by the name of this type and by
// its text, so neither may change.
type cause string

func (c cause) Error() string { return string(c) }

const (
	// ErrPanicked is wrapped by the error of a call in which user code has panicked or called runtime.Goexit.
	ErrPanicked = cause("panicked")
	// ErrNotWritten is wrapped by an error with the code Malformed or TooLarge if the handler's result could not be
	// stored. Without it, these codes report a mistake of the caller.
	ErrNotWritten = cause("nothing was written")
)
