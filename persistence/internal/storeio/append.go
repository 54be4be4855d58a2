package storeio

import (
	"context"
	"fmt"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// AppendOne stores one append.
func AppendOne(ctx context.Context, store journal.Streams, a journal.Append) error {
	results := store.Append(ctx, []journal.Append{a})
	if len(results) != 1 {
		return fmt.Errorf("%w: the store gave %d results for one append", journal.ErrUnknown, len(results))
	}
	return results[0].Err
}
