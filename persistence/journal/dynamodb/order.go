package dynamodb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// arrangeBatch is the maximum number of pending items per read.
	arrangeBatch = 200
	// chainLimit is the largest number of pending items of one stream that the index does not show yet.
	chainLimit = 1000
	// orderPieces is the number of pieces of an order with the same key. One key may have 10 GB, which is
	// 25,000 items of the largest size. Existing tables depend on this number.
	orderPieces = 25_000
	// fewRefs is the largest number of items in a piece for which reading them is cheaper than writing that
	// they are marked.
	fewRefs = 4
)

// piece is an item of a slice's order. It has references to items of streams.
type piece struct {
	at   position
	refs []ref
	done bool
	// items has the items of refs, if they were read when the piece was written. A frontier never keeps them.
	items []attributes
}

// extendOrder adds candidates to the order of a slice, and returns the new piece. It returns nil if no candidate
// is pending. lost is set if another piece was added first. The frontier must be locked.
//
// The order is a log of pieces, written with the same condition as a stream, so it has no gap and never
// changes. An item is pending from its put until it is marked as part of the order. The index of pending
// items is delayed, and may show items that are no longer pending. Three rules ensure that each item still
// appears once, and that those of a stream are in order:
//
//   - A piece is written only after all items of the previous piece are marked. So if a consistent read then
//     shows that an item is pending, it is in no piece.
//   - If another node writes a piece after that read, this node's put fails.
//   - An item is added only together with, or after, the previous item with events of its stream.
func (s *Store) extendOrder(ctx context.Context, slice journal.Slice, from tailPosition, candidates []ref) (added *piece, lost bool, err error) {
	end := s.frontierOf(slice)
	last, own := end.get()
	// Unless this store has written the previous piece, its writer may have stopped before marking all of its items.
	if !own || last.at.seq+1 != from.piece {
		if last, err = s.lastPiece(ctx, slice); err != nil {
			return nil, false, err
		}
		if err := s.finishPiece(ctx, slice, last); err != nil {
			return nil, false, err
		}
		if last != nil {
			end.recordPiece(last, false)
		}
	}

	refs, items, err := s.confirmPending(ctx, candidates)
	if err != nil || len(refs) == 0 {
		return nil, false, err
	}

	next := &piece{at: origin(), refs: refs}
	if last != nil {
		next.at = last.at.after(1)
	}

	pk := s.pieceKey(slice, next.at.seq)
	item := key(pk, next.at)
	item[attrCount] = num(1)
	item[attrTime] = &types.AttributeValueMemberN{Value: fmt.Sprint(time.Now().UnixNano())}
	item[attrPacked] = bin(packRefs(refs))
	if lost, err = s.putNew(ctx, pk, next.at, item, newBatchID()); err != nil {
		return nil, false, unavailableError(&without{err, journal.ErrUnknown}) // the next Tail continues from the current state
	} else if lost {
		return nil, true, nil
	}

	if err := s.unmarkPending(ctx, slice, next, refs); err != nil {
		return nil, false, err
	}
	end.recordPiece(next, true)
	return &piece{at: next.at, refs: refs, items: items}, false, nil
}

// readPending reads the index of pending items, oldest first. The index may be delayed, and may show items that
// are already marked.
func (s *Store) readPending(ctx context.Context, slice journal.Slice) ([]ref, error) {
	refs, _, err := s.pendingPage(ctx, slice, nil)
	return refs, err
}

// pendingPage reads one page of that index. next is empty after the last page.
func (s *Store) pendingPage(ctx context.Context, slice journal.Slice, start attributes) (refs []ref, next attributes, err error) {
	out, f := call(ctx, s, "Query", &sdk.QueryInput{
		TableName: aws.String(s.cfg.Table), IndexName: aws.String(indexPending),
		KeyConditionExpression:    aws.String("o = :slice"),
		ExpressionAttributeValues: attributes{":slice": str(sliceName(slice))},
		Limit:                     aws.Int32(arrangeBatch),
		ExclusiveStartKey:         start,
	}, s.client().Query)
	if f != nil {
		return nil, nil, f.readError()
	}

	for _, item := range out.Items {
		r := &reader{m: item}
		refs = append(refs, ref{pk: r.text(attrPK), at: r.position(attrSK)})
		if r.err != nil {
			return nil, nil, corruptItemError(sliceName(slice), r.err)
		}
	}
	return refs, out.LastEvaluatedKey, nil
}

// pieceKey is the key of the piece with this number.
func (s *Store) pieceKey(slice journal.Slice, number uint64) string {
	return orderKey(slice, (number-1)/s.cfg.pieces)
}

// lastPiece returns the last piece of an order, nil for none.
func (s *Store) lastPiece(ctx context.Context, slice journal.Slice) (last *piece, err error) {
	part, err := s.partOf(ctx, slice)
	if err != nil {
		return nil, err
	}
	for ; ; part++ {
		p, err := s.lastOfPart(ctx, orderKey(slice, part))
		if err != nil {
			return nil, err
		}
		if p == nil {
			return last, nil
		}
		last = p
		s.parts.Store(slice, part)
		if p.at.seq < (part+1)*s.cfg.pieces {
			return last, nil
		}
	}
}

// partOf returns the last part of an order that this store knows. It searches only once, because parts are
// added one after the other and never removed.
func (s *Store) partOf(ctx context.Context, slice journal.Slice) (uint64, error) {
	if known, ok := s.parts.Load(slice); ok {
		part, _ := known.(uint64)
		return part, nil
	}
	part := uint64(0)
	for step := uint64(1); step > 0; {
		next := part + step
		first, err := s.getItem(ctx, orderKey(slice, next), position{seq: next*s.cfg.pieces + 1}, attrSK)
		switch {
		case err != nil:
			return 0, err
		case first != nil:
			part, step = next, 2*step
		default:
			step /= 2
		}
	}
	return part, nil
}

func (s *Store) lastOfPart(ctx context.Context, pk string) (*piece, error) {
	item, err := s.lastItem(ctx, pk, "sk, p, d")
	if err != nil || item == nil {
		return nil, err
	}
	return decodePiece(pk, item)
}

func decodePiece(pk string, item attributes) (_ *piece, err error) {
	r := &reader{m: item}
	p := &piece{at: r.position(attrSK), done: r.has(attrDone)}
	packed := r.binary(attrPacked)
	if r.err != nil {
		return nil, corruptItemError(pk, r.err)
	}
	if p.refs, err = unpackRefs(packed); err != nil {
		return nil, corruptItemError(pk, err)
	}
	return p, nil
}

// finishPiece marks the items of a piece that its writer has not marked yet.
func (s *Store) finishPiece(ctx context.Context, slice journal.Slice, p *piece) error {
	if p == nil || p.done {
		return nil
	}
	items, err := s.getItems(ctx, p.refs, "pk, sk, o")
	if err != nil {
		return err
	}
	var pending []ref
	for i, item := range items {
		if item[attrPending] != nil {
			pending = append(pending, p.refs[i])
		}
	}
	return s.unmarkPending(ctx, slice, p, pending)
}

// unmarkPending removes refs, which are all items of p that may still be pending, from the index of pending items.
func (s *Store) unmarkPending(ctx context.Context, slice journal.Slice, p *piece, refs []ref) error {
	err := s.forEachParallel(len(refs), func(i int) error {
		_, f := call(ctx, s, "UpdateItem", &sdk.UpdateItemInput{
			TableName: aws.String(s.cfg.Table), Key: key(refs[i].pk, refs[i].at),
			UpdateExpression:    aws.String("REMOVE o"),
			ConditionExpression: aws.String("attribute_exists(o)"),
		}, s.client().UpdateItem)
		if f != nil && !f.condition {
			return f.readError()
		}
		return nil
	})
	if err != nil || len(p.refs) <= fewRefs {
		return err
	}

	_, f := call(ctx, s, "UpdateItem", &sdk.UpdateItemInput{
		TableName: aws.String(s.cfg.Table), Key: key(s.pieceKey(slice, p.at.seq), p.at),
		UpdateExpression:          aws.String("SET d = :one"),
		ConditionExpression:       aws.String("attribute_exists(pk)"),
		ExpressionAttributeValues: attributes{":one": num(1)},
	}, s.client().UpdateItem)
	if f != nil && !f.condition {
		return f.readError()
	}
	return nil
}

// confirmPending reads candidates consistently and returns those that are pending. Those of a stream are in
// order, from its first pending item. For a single candidate, it may also return the item with its events.
func (s *Store) confirmPending(ctx context.Context, candidates []ref) (refs []ref, items []attributes, err error) {
	candidates = slices.CompactFunc(candidates, func(a, b ref) bool { return a == b })
	projection := "pk, sk, n, o, z"
	if len(candidates) == 1 {
		projection = eventsProjection + ", o, z"
	}
	if items, err = s.getItems(ctx, candidates, projection); err != nil {
		return nil, nil, err
	}
	refs, err = s.pendingRefs(ctx, candidates, items)
	if len(candidates) > 1 || len(refs) != 1 {
		items = nil
	}
	return refs, items, err
}

// pendingRefs returns the pending ones among the items of candidates, with their pending predecessors.
func (s *Store) pendingRefs(ctx context.Context, candidates []ref, items []attributes) ([]ref, error) {
	known := map[ref]*pendingItem{}
	var streams []string
	byStream := map[string][]*pendingItem{}
	for i, item := range items {
		p, err := decodePending(item)
		if err != nil {
			return nil, corruptItemError(candidates[i].pk, err)
		}
		if p == nil || known[candidates[i]] != nil {
			continue
		}
		known[candidates[i]] = p
		if byStream[p.pk] == nil {
			streams = append(streams, p.pk)
		}
		byStream[p.pk] = append(byStream[p.pk], p)
	}

	var out []ref
	for _, pk := range streams {
		list := byStream[pk]
		slices.SortFunc(list, func(a, b *pendingItem) int { return a.at.compare(b.at) })
		for _, p := range list {
			chain, err := s.pendingChain(ctx, p, known)
			if err != nil {
				return nil, err
			}
			out = append(out, chain...)
		}
	}
	return out, nil
}

// pendingItem is an item that is not in the order yet.
type pendingItem struct {
	ref
	previous position
	// added: it is in the piece that will be written.
	added bool
}

// decodePending returns nil for an item that is not pending.
func decodePending(item attributes) (*pendingItem, error) {
	if item == nil || item[attrPending] == nil {
		return nil, nil
	}
	r := &reader{m: item}
	p := &pendingItem{ref: ref{pk: r.text(attrPK), at: r.position(attrSK), count: r.uint(attrCount)}, previous: r.positionOr0(attrPrevious)}
	return p, r.err
}

// pendingChain returns the items of a stream that are added with p. These are p and the pending items before it,
// which the index may not show yet.
func (s *Store) pendingChain(ctx context.Context, p *pendingItem, known map[ref]*pendingItem) ([]ref, error) {
	var out []ref
	for range chainLimit {
		if p == nil || p.added {
			slices.Reverse(out)
			return out, nil
		}
		p.added = true
		out = append(out, p.ref)
		if p.previous.isZero() {
			p = nil
			continue
		}

		before := ref{pk: p.pk, at: p.previous}
		if next := known[before]; next != nil {
			p = next
			continue
		}

		item, err := s.getItem(ctx, p.pk, p.previous, "pk, sk, n, o, z")
		if err != nil {
			return nil, err
		}
		if item == nil {
			return nil, corruptItemError(p.pk, fmt.Errorf("item %s is missing", p.previous.number()))
		}
		if p, err = decodePending(item); err != nil {
			return nil, corruptItemError(before.pk, err)
		}
		if p != nil {
			known[before] = p
		}
	}
	return nil, unavailableError(errors.New("the index of pending items is far behind: try again later"))
}
