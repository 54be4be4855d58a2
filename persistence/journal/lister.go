package journal

import (
	"context"
	"slices"
	"strings"
)

// Cursor is a position in a listing. It is opaque. The empty Cursor is the beginning.
type Cursor string

// StreamPage is a part of a listing of streams.
type StreamPage struct {
	// Streams lists the streams of this page. Only Type and ID are set. Index is always 0,
	// because a store does not record which shard a stream belongs to.
	Streams []Stream
	// Next is the cursor for the next page. It is valid only if More is true.
	Next Cursor
	// More reports whether another page follows. It may be true even if this page is empty.
	More bool
}

// CommandPage is a part of a listing of command records.
type CommandPage struct {
	// Commands in the order of their Seq.
	Commands []Command
	// Next is the cursor for the next page. It is valid only if More is true.
	Next Cursor
	// More reports whether another page follows. It may be true even if this page is empty.
	More bool
}

// Lister is the part of a [Journal] that lists its contents. Tools use it to verify or
// copy a store. A listing can be expensive, because it may read the whole store. A listing
// may miss data that is written while the listing runs. All other data is listed exactly
// once.
type Lister interface {
	// ListStreams returns up to limit streams, in a store-specific order. It lists every
	// stream that has events, recorded commands or a snapshot. It also lists streams whose
	// events were deleted with Append.Forget. A limit of 0 means MaxPage, which is also the
	// maximum.
	ListStreams(ctx context.Context, after Cursor, limit int) (StreamPage, error)
	// ListCommands returns up to limit recorded commands of a stream. A limit of 0 means
	// MaxPage, which is also the maximum. A large page may be cut short.
	ListCommands(ctx context.Context, s Stream, after Cursor, limit int) (CommandPage, error)
	// ListClaims returns the sorted names of the clusters that have a row in the [Arbiter].
	// The result includes the old names of renamed clusters. To find the new name, read the
	// row and call [Claim.RenamedTo].
	ListClaims(ctx context.Context) ([]string, error)
}

// RowLister is implemented by a store that can list all of its [Arbiter] rows. Unlike
// [Lister.ListClaims], it includes the internal rows, whose names start with [Reserved].
// All built-in stores implement it.
type RowLister interface {
	// ListRows returns the names of all claim rows, sorted.
	ListRows(ctx context.Context) ([]string, error)
}

// ViewLister is implemented by a store in which views can keep their own data, as in DynamoDB.
type ViewLister interface {
	// ListViews returns the names under which views have stored data, sorted.
	ListViews(ctx context.Context) ([]string, error)
}

// ListRows returns the sorted names of a store's [Arbiter] rows. If the store is a
// [RowLister], the result includes the internal rows, whose names start with [Reserved].
// Otherwise it contains only the names of clusters.
func ListRows(ctx context.Context, l Lister) ([]string, error) {
	if r, ok := As[RowLister](l); ok {
		return r.ListRows(ctx)
	}
	return l.ListClaims(ctx)
}

// Clusters filters a list of claim rows, returning only the rows that belong to clusters.
func Clusters(rows []string) []string {
	return slices.DeleteFunc(slices.Clone(rows), func(name string) bool { return strings.HasPrefix(name, Reserved) })
}
