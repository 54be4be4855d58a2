package dynamodb

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// fetchBatch is the number of items that Tail reads per request. 25 items of the
	// maximum size are 10 MB, which fits the response limit of 16 MB.
	fetchBatch = 25
	// tailPieces is the largest number of pieces of an order that one Tail reads.
	tailPieces = 100

	eventsProjection = "pk, sk, g, e, a, n, t, p"
)

// tailPosition is a decoded offset: an event of a piece of the slice's order.
type tailPosition struct{ piece, event uint64 }

func (p tailPosition) offset() journal.Offset {
	return journal.Offset(fmt.Sprintf("%d.%d", p.piece, p.event))
}

func parseOffset(o journal.Offset) (tailPosition, error) {
	if o == "" {
		return tailPosition{piece: 1}, nil
	}
	piece, event, ok := strings.Cut(string(o), ".")
	p, err1 := strconv.ParseUint(piece, 10, 63)
	e, err2 := strconv.ParseUint(event, 10, 31)
	if !ok || err1 != nil || err2 != nil || p == 0 {
		return tailPosition{}, &journal.InvalidError{Field: "offset", Reason: "is none of this store: start from the empty one"}
	}
	return tailPosition{p, e}, nil
}

// Tail implements journal.Tailer. It reads a per-slice log that fixes the order of events.
// Appends do not write this log. Instead, when Tail reaches the end of the log, it adds the
// newly appended events to the log and returns them too.
func (s *Store) Tail(ctx context.Context, slice journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return journal.TailPage{}, err
	}
	defer leave()
	if err := slice.Check(); err != nil {
		return journal.TailPage{}, err
	}

	from, err := parseOffset(after)
	if err != nil {
		return journal.TailPage{}, err
	}
	if s.cfg.NoTail {
		return journal.TailPage{}, &journal.InvalidError{Field: "slice", Reason: "cannot be followed: the store was opened with NoTail"}
	}
	limit = bulk.PageLimit(limit)

	pieces, more, err := s.piecesFrom(ctx, slice, from)
	if err != nil {
		return journal.TailPage{}, err
	}
	if len(pieces) == 0 {
		return journal.TailPage{Next: after}, nil
	}

	page, err := s.pageOf(ctx, slice, pieces, from, limit)
	page.More = page.More || (more && err == nil)
	return page, err
}

// piecesFrom returns the pieces of a slice's order from a position on. If there are none, it adds the pending
// items to the order. more is false if no further events are known.
func (s *Store) piecesFrom(ctx context.Context, slice journal.Slice, from tailPosition) (pieces []*piece, more bool, err error) {
	if s.cfg.PassiveTail {
		return s.passivePieces(ctx, slice, from)
	}

	// The index comes first, because an item is added to the order before it is removed from the index.
	candidates, err := s.readPending(ctx, slice)
	if err != nil {
		return nil, false, err
	}

	end := s.frontierOf(slice)
	if end.shouldYield(from, candidates) && !wait.Sleep(ctx, yieldFor) {
		return nil, false, unavailableError(contextError(ctx))
	}

	before, _ := end.get()
	// An eventually consistent read halves the price of a poll. Like the index, it can only delay events.
	if pieces, more, err = s.readOrder(ctx, slice, from, before != nil && before.at.seq >= from.piece); err != nil {
		return nil, false, err
	}
	if complete := areAllOrdered(candidates, append(slices.Clip(pieces), before)...); complete || len(pieces) > 0 {
		return pieces, more || !complete, nil
	}

	// The reader has reached the end of the order and items are pending, so it extends the order itself.
	if err := end.lock(ctx); err != nil {
		return nil, false, err
	}
	defer end.unlock()
	if last, _ := end.get(); last != nil && last.at.seq == from.piece { // added while waiting for the lock
		return []*piece{last}, !areAllOrdered(candidates, last, before), nil
	}

	added, lost, err := s.extendOrder(ctx, slice, from, candidates)
	if err != nil {
		return nil, false, err
	}
	if added != nil && added.at.seq == from.piece {
		return []*piece{added}, len(candidates) == arrangeBatch, nil
	}

	// Another store may have extended the order first. Only a consistent read is certain to include its pieces.
	pieces, more, err = s.readOrder(ctx, slice, from, true)
	return pieces, more || len(candidates) == arrangeBatch || (lost && !areAllOrdered(candidates, pieces...)), err
}

// readOrder reads consecutive pieces of a slice's order. more is false if they reach its end.
func (s *Store) readOrder(ctx context.Context, slice journal.Slice, from tailPosition, consistent bool) (pieces []*piece, more bool, err error) {
	pk := s.pieceKey(slice, from.piece)
	out, f := call(ctx, s, "Query", &sdk.QueryInput{
		TableName: aws.String(s.cfg.Table), ConsistentRead: aws.Bool(consistent),
		KeyConditionExpression:    aws.String("pk = :pk AND sk >= :from"),
		ExpressionAttributeValues: attributes{":pk": str(pk), ":from": pos(position{seq: from.piece})},
		ProjectionExpression:      aws.String("sk, p"),
		Limit:                     aws.Int32(tailPieces),
	}, s.client().Query)
	if f != nil {
		return nil, false, f.readError()
	}

	for _, item := range out.Items {
		p, err := decodePiece(pk, item)
		if err != nil {
			return nil, false, err
		}
		if !consistent && p.at.seq != from.piece+uint64(len(pieces)) {
			return s.readOrder(ctx, slice, from, true)
		}
		pieces = append(pieces, p)
	}

	if len(pieces) == 0 {
		return nil, false, nil
	}
	last := pieces[len(pieces)-1]
	if len(out.LastEvaluatedKey) > 0 || s.pieceKey(slice, last.at.seq+1) != pk {
		return pieces, true, nil
	}
	s.frontierOf(slice).recordPiece(last, false)
	return pieces, false, nil
}

// pageOf reads the events of pieces from a position on.
func (s *Store) pageOf(ctx context.Context, slice journal.Slice, pieces []*piece, from tailPosition, limit int) (journal.TailPage, error) {
	var page journal.TailPage
	size := 0
	for _, p := range pieces {
		at, refs := p.at, p.refs
		now := tailPosition{piece: at.seq}
		skip := uint64(0)
		if at.seq == from.piece {
			skip = from.event
		}

		for len(refs) > 0 {
			if now.event+refs[0].count <= skip {
				now.event += refs[0].count
				refs = refs[1:]
				continue
			}

			// As many as the page has room for, and one more to know whether it is the last page.
			n, want := 0, uint64(limit-len(page.Events))+1+max(skip, now.event)-now.event
			for total := uint64(0); n < min(len(refs), fetchBatch) && total < want; n++ {
				total += refs[n].count
			}

			events, err := s.fetchEvents(ctx, slice, refs[:n], p.items)
			if err != nil {
				return journal.TailPage{}, err
			}

			// Forgotten items have no events, but still count toward the position, so that offsets stay valid.
			for i, r := range refs[:n] {
				for e := range r.count {
					if now.event+e < skip || len(events[i]) == 0 {
						continue
					}
					if len(page.Events) == limit || size > journal.MaxPageBytes {
						page.More = true
						return page, nil
					}
					size += len(events[i][e].Payload)
					page.Events = append(page.Events, events[i][e])
					page.Next = tailPosition{now.piece, now.event + e + 1}.offset()
				}
				now.event += r.count
			}
			refs = refs[n:]
		}
		page.Next = tailPosition{piece: at.seq + 1}.offset()
	}
	return page, nil
}

// fetchEvents returns the events of items, none for forgotten ones. It reads the items if found is nil.
func (s *Store) fetchEvents(ctx context.Context, slice journal.Slice, refs []ref, found []attributes) (_ [][]journal.Tailed, err error) {
	if found == nil {
		if found, err = s.getItems(ctx, refs, eventsProjection); err != nil {
			return nil, err
		}
	}

	out := make([][]journal.Tailed, len(refs))
	for i, r := range refs {
		item := found[i]
		if item == nil {
			return nil, corruptItemError(r.pk, fmt.Errorf("item %s is missing", r.at.number()))
		}
		events, err := decodeEvents(item)
		if err != nil {
			return nil, corruptItemError(r.pk, err)
		}
		if len(events) > 0 && uint64(len(events)) != r.count {
			return nil, corruptItemError(r.pk, fmt.Errorf("item %s has %d events, the order says %d", r.at.number(), len(events), r.count))
		}

		id, err := streamID(r.pk, slice.Type)
		if err != nil {
			return nil, corruptItemError(r.pk, err)
		}
		for _, e := range events {
			out[i] = append(out[i], journal.Tailed{ID: id, Recorded: e})
		}
	}
	return out, nil
}

// getItems reads items consistently, in the order of refs, nil for missing ones. refs must not have duplicates.
func (s *Store) getItems(ctx context.Context, refs []ref, projection string) ([]attributes, error) {
	index := map[string]int{}
	out := make([]attributes, len(refs))
	for start := 0; start < len(refs); start += fetchBatch {
		end := min(start+fetchBatch, len(refs))
		var keys []attributes
		for i := start; i < end; i++ {
			index[refs[i].at.number()+" "+refs[i].pk] = i
			keys = append(keys, key(refs[i].pk, refs[i].at))
		}

		retry := wait.Backoff{Min: s.cfg.pause, Max: backoffMax, Jitter: 1}
		for len(keys) > 0 {
			got, f := call(ctx, s, "BatchGetItem", &sdk.BatchGetItemInput{
				RequestItems: map[string]types.KeysAndAttributes{s.cfg.Table: {
					Keys: keys, ConsistentRead: aws.Bool(true), ProjectionExpression: aws.String(projection),
				}},
			}, s.client().BatchGetItem)
			if f != nil {
				return nil, f.readError()
			}

			for _, item := range got.Responses[s.cfg.Table] {
				r := &reader{m: item}
				if i, ok := index[r.position(attrSK).number()+" "+r.text(attrPK)]; ok {
					out[i] = item
				}
			}

			// The batch fits into a response, so unprocessed keys mean that DynamoDB is throttling.
			keys = got.UnprocessedKeys[s.cfg.Table].Keys
			if len(keys) > 0 && !wait.Sleep(ctx, retry.Next()) {
				return nil, unavailableError(fmt.Errorf("dynamodb:BatchGetItem left %d items unread: %w", len(keys), contextError(ctx)))
			}
		}
	}
	return out, nil
}
