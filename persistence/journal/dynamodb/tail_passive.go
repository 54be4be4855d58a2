package dynamodb

import (
	"context"
	"slices"
	"sync"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// firstPassive is the number of the first piece that exists only in memory. Stored pieces never reach it, so the
// offsets that projections have stored keep their meaning.
const firstPassive = 1 << 62

// passiveTail continues the stored order of one slice in memory.
type passiveTail struct {
	mu     sync.Mutex
	slice  journal.Slice
	pieces []*piece
	seen   map[ref]bool
	// end is the number of the first stored piece that the reader has not received.
	// next is the number of the next stored piece to read.
	end, next uint64
}

// passivePieces is like piecesFrom, but does not write.
func (s *Store) passivePieces(ctx context.Context, slice journal.Slice, from tailPosition) (pieces []*piece, more bool, err error) {
	if from.piece < firstPassive {
		pieces, _, err = s.readOrder(ctx, slice, from, true)
		if err != nil || len(pieces) > 0 {
			return pieces, true, err // pending items may follow
		}
	}

	t := &s.passive
	t.mu.Lock()
	defer t.mu.Unlock()
	if from.piece < firstPassive {
		t.slice, t.pieces, t.seen = slice, nil, map[ref]bool{}
		t.end, t.next = from.piece, max(from.piece-1, 1) // the items of the last piece may still be marked as pending
		from.piece = firstPassive
	}

	index := from.piece - firstPassive
	if t.slice != slice || index > uint64(len(t.pieces)) {
		return nil, false, &journal.InvalidError{Field: "offset", Reason: "has expired, because PassiveTail reads only one slice at a time"}
	}
	if index == uint64(len(t.pieces)) {
		err = s.extendPassive(ctx, t)
	}
	return t.pieces[index:], false, err
}

// extendPassive adds the items that t lacks. It reads the stored order last, because a node may be moving pending
// items into it.
func (s *Store) extendPassive(ctx context.Context, t *passiveTail) error {
	var candidates []ref
	for start, more := attributes(nil), true; more; more = len(start) > 0 {
		refs, next, err := s.pendingPage(ctx, t.slice, start)
		if err != nil {
			return err
		}
		candidates, start = append(candidates, refs...), next
	}

	pending, _, err := s.confirmPending(ctx, candidates)
	if err != nil {
		return err
	}
	for {
		pieces, more, err := s.readOrder(ctx, t.slice, tailPosition{piece: t.next}, true)
		if err != nil {
			return err
		}
		for _, p := range pieces {
			refs := t.takeUnseen(p.refs)
			if p.at.seq >= t.end {
				t.add(refs)
			}
			t.next = p.at.seq + 1
		}
		if !more {
			t.add(t.takeUnseen(pending))
			return nil
		}
	}
}

// takeUnseen returns the references that it has not been called with before.
func (t *passiveTail) takeUnseen(refs []ref) (out []ref) {
	for _, r := range refs {
		if item := (ref{pk: r.pk, at: r.at}); !t.seen[item] {
			t.seen[item], out = true, append(out, r)
		}
	}
	return out
}

func (t *passiveTail) add(refs []ref) {
	for part := range slices.Chunk(refs, arrangeBatch) {
		t.pieces = append(t.pieces, &piece{at: position{seq: firstPassive + uint64(len(t.pieces))}, refs: part})
	}
}
