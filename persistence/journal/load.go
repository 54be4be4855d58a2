package journal

import (
	"context"
	"errors"
)

// Head is the latest snapshot of a stream, together with the first events after it.
type Head struct {
	// Snapshot has Seq 0 if there is none.
	Snapshot Snapshot
	// Page is a result that Read could have returned for the events after Snapshot.Seq, except that
	// it may be empty although More is set.
	Page Page
}

// Loader is implemented by a store that reads a [Head] more cheaply than with Snapshot and Read.
//
// Do not use [As] to find a Loader, because the read would bypass wrappers around the store. A
// wrapper may implement Loader by calling [Load] on the store that it wraps.
type Loader interface {
	// Self returns the receiver, which must be a pointer. See [Load].
	Self() Streams
	// Load returns the head of a stream. After a *CorruptError or [errors.ErrUnsupported], call
	// Snapshot and Read instead.
	Load(ctx context.Context, s Stream) (Head, error)
}

// Load calls the Load method of store. It returns [errors.ErrUnsupported] if store is not a [Loader].
//
// It also does so if store differs from the result of its Self method. Such a store has inherited Load from a
// store that it embeds, and that method would bypass its own Read and Snapshot.
func Load(ctx context.Context, store Streams, s Stream) (Head, error) {
	if l, ok := store.(Loader); ok && l.Self() == store {
		return l.Load(ctx, s)
	}
	return Head{}, errors.ErrUnsupported
}
