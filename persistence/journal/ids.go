package journal

import (
	"context"
	"strings"
)

// IDLister is implemented by a store that has an ordered index of its streams.
type IDLister interface {
	// ListIDs returns up to limit stream IDs of an entity type, sorted by their bytes. The
	// argument "from" is the ID at which the listing starts, inclusive. A result shorter
	// than limit means that there are no more IDs.
	//
	// The listing must include every stream that has or had events. It may also include
	// streams that never had any. The cost of a call must depend on limit, not on the
	// number of streams or events in the store.
	ListIDs(ctx context.Context, entityType, from string, limit int) ([]string, error)
}

// IDPage is one page of the result of [ListIDs].
type IDPage struct {
	IDs []string
	// Next is the cursor of the next page, or empty on the last page.
	Next Cursor
	// Scanned reports that the store has no index of IDs, so ListIDs had to scan its
	// streams. In that case the IDs are not sorted, and a page may be short or empty even
	// if more pages follow.
	Scanned bool
}

// maxScans is the number of ListStreams calls for one IDPage.
const maxScans = 10

// ListIDs returns one page of the entity IDs of a type. The page has up to limit IDs, each
// of which starts with prefix. Pass an empty cursor for the first page.
//
// If the store is an [IDLister], ListIDs uses its index. Otherwise it scans the store's
// streams, and examines at most 10*limit of them per call.
func ListIDs(ctx context.Context, store Journal, entityType, prefix string, after Cursor, limit int) (IDPage, error) {
	if limit <= 0 || limit > MaxPage {
		limit = MaxPage
	}
	if !isStorableText(prefix) {
		return IDPage{}, invalidTextError("prefix")
	}
	if l, ok := As[IDLister](store); ok {
		return seekIDs(ctx, l, entityType, prefix, after, limit)
	}

	page := IDPage{Next: after, Scanned: true}
	for scans := 0; scans < maxScans && len(page.IDs) < limit; scans++ {
		found, err := store.ListStreams(ctx, page.Next, limit-len(page.IDs))
		if err != nil {
			return IDPage{}, err
		}
		for _, s := range found.Streams {
			if s.Type == entityType && strings.HasPrefix(s.ID, prefix) {
				page.IDs = append(page.IDs, s.ID)
			}
		}
		page.Next = found.Next
		if !found.More {
			page.Next = ""
			break
		}
	}
	return page, nil
}

// seekIDs reads a page from an index. Its cursor is the first ID of the next page.
func seekIDs(ctx context.Context, l IDLister, entityType, prefix string, after Cursor, limit int) (IDPage, error) {
	if after != "" && (!isStorableText(string(after)) || !strings.HasPrefix(string(after), prefix)) {
		return IDPage{}, &InvalidError{Field: "cursor", Reason: "must come from a listing with the same prefix"}
	}
	ids, err := l.ListIDs(ctx, entityType, max(prefix, string(after)), limit+1)
	if err != nil {
		return IDPage{}, err
	}

	var page IDPage
	for i, id := range ids {
		switch {
		case !strings.HasPrefix(id, prefix):
			return page, nil
		case i == limit:
			page.Next = Cursor(id)
		default:
			page.IDs = append(page.IDs, id)
		}
	}
	return page, nil
}
