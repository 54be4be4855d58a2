package dynamodb

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// fetchBatch is the number of items that Tail reads per request. 25 items of the
	// maximum size are 10 MB, which fits the response limit of 16 MB.
	fetchBatch = 25
	// tailPieces is the largest number of pieces of an order that one Tail reads.
	tailPieces = 100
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
	if limit <= 0 || limit > journal.MaxPage {
		limit = journal.MaxPage
	}
	page, err := s.readOrder(ctx, slice, from, limit)
	if err != nil {
		return journal.TailPage{}, err
	}
	if page.Next == "" { // the end of the order
		added, err := s.arrange(ctx, slice)
		if err != nil {
			return journal.TailPage{}, err
		}
		if added {
			if page, err = s.readOrder(ctx, slice, from, limit); err != nil {
				return journal.TailPage{}, err
			}
		}
	}
	if page.Next == "" {
		page.Next = after
		return page, nil
	}
	page.More = true // the order is extended only when a read begins at its end
	return page, nil
}

// readOrder reads events from a position in the slice's order.
func (s *Store) readOrder(ctx context.Context, slice journal.Slice, from tailPosition, limit int) (journal.TailPage, error) {
	pk := s.pieceKey(slice, from.piece)
	out, f := call(ctx, s, "Query", &sdk.QueryInput{
		TableName: aws.String(s.cfg.Table), ConsistentRead: aws.Bool(true),
		KeyConditionExpression:    aws.String("pk = :pk AND sk >= :from"),
		ExpressionAttributeValues: attributes{":pk": str(pk), ":from": pos(position{seq: from.piece})},
		ProjectionExpression:      aws.String("sk, p"),
		Limit:                     aws.Int32(tailPieces),
	}, s.client().Query)
	if f != nil {
		return journal.TailPage{}, f.read()
	}
	var page journal.TailPage
	size := 0
	for _, item := range out.Items {
		r := &reader{m: item}
		at, packed := r.position(attrSK), r.binary(attrPacked)
		if r.err != nil {
			return journal.TailPage{}, damaged(pk, r.err)
		}
		refs, err := unpackRefs(packed)
		if err != nil {
			return journal.TailPage{}, damaged(pk, err)
		}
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
			events, err := s.fetch(ctx, slice, refs[:n])
			if err != nil {
				return journal.TailPage{}, err
			}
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

// fetch reads the events of items, none for forgotten ones.
func (s *Store) fetch(ctx context.Context, slice journal.Slice, refs []ref) ([][]journal.Tailed, error) {
	found, err := s.getAll(ctx, refs, "pk, sk, g, e, a, n, t, p")
	if err != nil {
		return nil, err
	}
	out := make([][]journal.Tailed, len(refs))
	for i, r := range refs {
		item := found[i]
		if item == nil {
			return nil, damaged(r.pk, fmt.Errorf("item %s is missing", r.at.number()))
		}
		events, err := decodeEvents(item)
		if err != nil {
			return nil, damaged(r.pk, err)
		}
		if len(events) > 0 && uint64(len(events)) != r.count {
			return nil, damaged(r.pk, fmt.Errorf("item %s has %d events, the order says %d", r.at.number(), len(events), r.count))
		}
		id, err := streamID(r.pk, slice.Type)
		if err != nil {
			return nil, damaged(r.pk, err)
		}
		for _, e := range events {
			out[i] = append(out[i], journal.Tailed{ID: id, Recorded: e})
		}
	}
	return out, nil
}

// getAll reads items consistently, in the order of refs, nil for missing ones. refs must not have duplicates.
func (s *Store) getAll(ctx context.Context, refs []ref, projection string) ([]attributes, error) {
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
				return nil, f.read()
			}
			for _, item := range got.Responses[s.cfg.Table] {
				r := &reader{m: item}
				if i, ok := index[r.position(attrSK).number()+" "+r.text(attrPK)]; ok {
					out[i] = item
				}
			}
			left := got.UnprocessedKeys[s.cfg.Table].Keys
			if len(left) < len(keys) { // the answer was full, so ask for the rest at once
				keys = left
				retry.Reset()
				continue
			}
			if !wait.Sleep(ctx, retry.Next()) {
				return nil, unavailable(fmt.Errorf("dynamodb:BatchGetItem left %d items unread: %w", len(left), ended(ctx)))
			}
		}
	}
	return out, nil
}
