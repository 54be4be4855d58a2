package bulk

import (
	"context"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// TailTogether reads all slices of a type in one pass, if the store is Access.Interleaved, and passes their events to use.
// It returns the offsets from which the caller must read each slice to its end. It stops at the first error, which the
// caller then gets for the slice that has caused it.
func TailTogether(ctx context.Context, store any, entityType string, use func(slice int, events []journal.Tailed)) map[int]journal.Offset {
	at := make(map[int]journal.Offset, journal.Slices)
	for n := range journal.Slices {
		at[n] = ""
	}

	for more := Of(store).Interleaved; more; {
		pages, err := journal.TailSlices(ctx, store, entityType, at, 0)
		if err != nil {
			break
		}

		more = false
		for n := range journal.Slices {
			use(n, pages[n].Events)
			at[n], more = pages[n].Next, more || pages[n].More
		}
	}
	return at
}
