package archive

import (
	"errors"
	"fmt"
	"strings"

	"github.com/holdfast-go/holdfast/internal/record/mark"
)

var (
	// ErrAlive is returned if a cluster may still be writing to the store. The store shows
	// this by listing voters in the cluster's claim row, which a graceful shutdown
	// clears. Shut down all nodes gracefully, or set Options.Force if you are certain that
	// none is running.
	ErrAlive = errors.New("archive: a cluster may be alive")
	// ErrNotEmpty is returned if the target already has streams. Empty it or choose
	// another.
	ErrNotEmpty = errors.New("archive: the target is not empty")
	// ErrUnfinished is returned if an earlier import did not finish. Empty the store and
	// import again. An unfinished [Copy] or [Move] can be repeated instead.
	ErrUnfinished = errors.New("archive: an earlier import into the target did not end")
	// ErrMoved is returned if [Move] has marked the store as outdated. A node that starts
	// on such a store returns it too. See [Unmove].
	ErrMoved = mark.ErrMoved
	// ErrNoCluster is returned if the store has no data for the cluster being renamed.
	ErrNoCluster = errors.New("archive: the store has no cluster")
	// ErrMalformed is returned if the archive is damaged, incomplete or in a newer format.
	ErrMalformed = errors.New("archive: malformed")
	// ErrDamaged is returned if the store's contents violate the journal's invariants; see
	// Verify.
	ErrDamaged = errors.New("archive: the store is damaged")
)

// DifferentError is returned if two stores that should be identical differ.
type DifferentError struct{ Differences []Difference }

// Error implements error.
func (e *DifferentError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "archive: the copy differs in %d slices", len(e.Differences))
	for i, d := range e.Differences {
		if i == 5 {
			b.WriteString("; …")
			break
		}
		fmt.Fprintf(&b, "; %s/%d has %s, want %s", d.Slice.Type, d.Slice.Index, d.Got, d.Want)
	}
	return b.String()
}
