package dynamodb

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// AwaitTail blocks until [Store.Tail] is certain to include the events that a stream has now, or until ctx is
// done. Tail reads an eventually consistent index, so the absence of an event does not otherwise show that a
// reader has passed it. AwaitTail returns only if some reader is following the stream's slice.
//
// Projection.Await and deletions of events call this method; applications do not need it.
func (s *Store) AwaitTail(ctx context.Context, st journal.Stream) error {
	leave, err := s.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	if err := st.Check(); err != nil {
		return err
	}

	pk := streamKey(st)
	h, err := s.loadHead(ctx, pk)
	if err != nil || h.lastSeq() == 0 {
		return err
	}

	at := h.at
	if h.count == 0 {
		at = h.previous
	}
	backoff := wait.Backoff{Min: 10 * time.Millisecond, Max: 250 * time.Millisecond}
	for {
		item, err := s.getItem(ctx, pk, at, "sk, o")
		if err != nil {
			return err
		}
		if item[attrPending] == nil {
			break
		}
		if !wait.Sleep(ctx, backoff.Next()) {
			return unavailableError(contextError(ctx))
		}
	}

	// The item is in the order now. Tail reads the order consistently up to the frontier.
	last, err := s.lastPiece(ctx, st.Slice())
	if last != nil {
		s.frontierOf(st.Slice()).recordPiece(last, false)
	}
	return err
}
