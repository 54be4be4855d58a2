package dynamodb

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// When an event is appended, the projections on all nodes try to add it to the order, and DynamoDB bills
	// the attempts that fail. A store that did not write the last piece therefore first waits for yieldFor,
	// unless more than yieldItems items are pending.
	yieldFor   = 50 * time.Millisecond
	yieldItems = 2
)

// frontier is a store's cache of the end of a slice's order. It only saves requests, and may be outdated.
type frontier struct {
	// arranging is held while the store adds a piece.
	arranging chan struct{}

	mu sync.Mutex
	// last is the latest piece that was the end of the order when the store read or wrote it, nil for none.
	last *piece
	// own is set if this store has written last and has marked all its items.
	own bool
}

func (s *Store) frontierOf(slice journal.Slice) *frontier {
	known, ok := s.frontiers.Load(slice)
	if !ok {
		known, _ = s.frontiers.LoadOrStore(slice, &frontier{arranging: make(chan struct{}, 1)})
	}
	f, _ := known.(*frontier)
	return f
}

func (f *frontier) get() (last *piece, own bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.last, f.own
}

func (f *frontier) recordPiece(p *piece, own bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.last == nil || f.last.at.seq < p.at.seq || (own && f.last.at == p.at) {
		f.last, f.own = p, own
	}
}

func (f *frontier) lock(ctx context.Context) error {
	select {
	case f.arranging <- struct{}{}:
		return nil
	case <-ctx.Done():
		return unavailableError(contextError(ctx))
	}
}

func (f *frontier) unlock() { <-f.arranging }

// shouldYield reports whether a reader should give another store time to add the candidates to the order.
func (f *frontier) shouldYield(from tailPosition, candidates []ref) bool {
	last, own := f.get()
	// Yield only if another store wrote the last piece, the reader has reached the end, and few items are waiting.
	return last != nil && !own && from.piece == last.at.seq+1 && len(candidates) <= yieldItems && !areAllOrdered(candidates, last)
}

// areAllOrdered reports whether the pieces, which may be nil, contain all pending items. A full batch of candidates
// may hide others.
func areAllOrdered(candidates []ref, pieces ...*piece) bool {
	return len(candidates) < arrangeBatch && !slices.ContainsFunc(candidates, func(c ref) bool {
		return !slices.ContainsFunc(pieces, func(p *piece) bool {
			return p != nil && slices.ContainsFunc(p.refs, func(r ref) bool { return r.at == c.at && r.pk == c.pk })
		})
	})
}
