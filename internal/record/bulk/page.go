package bulk

import "github.com/holdfast-go/holdfast/persistence/journal"

// PageLimit returns the size of a page for the limit that a caller has requested. Zero selects the maximum.
func PageLimit(limit int) int {
	if limit <= 0 || limit > journal.MaxPage {
		return journal.MaxPage
	}
	return limit
}

// BadCursor returns the error for a cursor that the store has not issued.
func BadCursor() error {
	return &journal.InvalidError{Field: "cursor", Reason: "is none of this store: start from the empty one"}
}
