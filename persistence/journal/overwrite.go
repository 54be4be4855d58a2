package journal

import (
	"context"
	"errors"
)

// Overwriter is implemented by a store in which changing an event is cheaper than appending a new
// one and deleting the old one. Projections use it for their positions.
//
// Do not use [As] to find an Overwriter, because the write would bypass wrappers around the store. A
// wrapper may implement Overwriter by calling [Overwrite] on the store that it wraps.
type Overwriter interface {
	// Self returns the receiver, which must be a pointer. See [Load].
	Self() Streams
	// Overwrite is like [Streams.Append] for an append that has one event, no command and no
	// snapshot, and that forgets all earlier events. However, the new event may take the sequence
	// number and the time of the event that it replaces. Overwrite returns the new event's number.
	//
	// Tail may not report the change, so use Overwrite only for streams that no projection follows.
	// After [errors.ErrUnsupported], call Append instead.
	Overwrite(ctx context.Context, a Append) (seq uint64, err error)
}

// Overwrite calls the Overwrite method of store. It returns [errors.ErrUnsupported] if store is not an
// [Overwriter], or has only inherited the method from a store that it embeds.
func Overwrite(ctx context.Context, store Streams, a Append) (seq uint64, err error) {
	if o, ok := store.(Overwriter); ok && o.Self() == store {
		return o.Overwrite(ctx, a)
	}
	return 0, errors.ErrUnsupported
}
