package dynamodb

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

var (
	_ journal.Lister     = (*Store)(nil)
	_ journal.RowLister  = (*Store)(nil)
	_ journal.ViewLister = (*Store)(nil)
	_ journal.Prober     = (*Store)(nil)
)

// ListStreams implements journal.Lister. It scans the table, which costs one read unit per
// 4 KB scanned, regardless of how many streams are returned. Each stream is listed only
// once, provided that DynamoDB returns the stream's items consecutively.
//
// The result can include streams without events, because [Store.Read] may add a marker item
// to an empty stream.
func (s *Store) ListStreams(ctx context.Context, after journal.Cursor, limit int) (journal.StreamPage, error) {
	limit = bulk.PageLimit(limit)
	page, err := s.scan(ctx, after, aws.Int32(int32(limit)))
	return page.StreamPage, err
}

// scan returns the streams among the next limit items. If limit is nil, it reads 1 MB of items.
func (s *Store) scan(ctx context.Context, after journal.Cursor, limit *int32) (bulk.Scanned, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return bulk.Scanned{}, err
	}
	defer leave()

	in := &sdk.ScanInput{
		TableName: aws.String(s.cfg.Table), ConsistentRead: aws.Bool(true),
		ProjectionExpression: aws.String("pk, sk"), Limit: limit, ReturnConsumedCapacity: types.ReturnConsumedCapacityTotal,
	}
	seen := ""
	if after != "" {
		number, pk, ok := strings.Cut(string(after), " ")
		at, err := parsePosition(number)
		if !ok || err != nil {
			return bulk.Scanned{}, bulk.BadCursor()
		}
		in.ExclusiveStartKey, seen = key(pk, at), pk
	}

	out, f := call(ctx, s, "Scan", in, s.client().Scan)
	if f != nil {
		return bulk.Scanned{}, f.readError()
	}
	page := bulk.Scanned{Items: uint64(len(out.Items))}
	if c := out.ConsumedCapacity; c != nil {
		page.Units = aws.ToFloat64(c.CapacityUnits)
	}

	// The items of a stream are adjacent, so comparing with the previous key is enough to list each stream once.
	for _, item := range out.Items {
		r := &reader{m: item}
		pk := r.text(attrPK)
		if r.err != nil {
			return bulk.Scanned{}, corruptItemError(pk, r.err)
		}
		if pk == seen {
			continue
		}
		seen = pk
		if st, ok := streamOf(pk); ok {
			page.Streams = append(page.Streams, st)
		}
	}

	if len(out.LastEvaluatedKey) > 0 {
		r := &reader{m: out.LastEvaluatedKey}
		page.More, page.Next = true, journal.Cursor(r.position(attrSK).number()+" "+r.text(attrPK))
		if r.err != nil {
			return bulk.Scanned{}, corruptItemError("a page's last key", r.err)
		}
	}
	return page, nil
}

// streamOf returns the stream of a key. ok is false for keys that do not belong to a stream.
func streamOf(pk string) (st journal.Stream, ok bool) {
	if len(pk) > 1 && pk[0] == '%' && pk[1] >= 'a' && pk[1] <= 'z' {
		return st, false
	}
	typ, id, ok := strings.Cut(pk, "/")
	st.Type, st.ID = unescapeType(typ), id
	return st, ok
}

// ListCommands implements journal.Lister. A cursor is the position from which to continue.
func (s *Store) ListCommands(ctx context.Context, st journal.Stream, after journal.Cursor, limit int) (journal.CommandPage, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return journal.CommandPage{}, err
	}
	defer leave()
	if err := st.Check(); err != nil {
		return journal.CommandPage{}, err
	}
	limit = bulk.PageLimit(limit)

	from := origin()
	if after != "" {
		if from, err = parsePosition(string(after)); err != nil {
			return journal.CommandPage{}, bulk.BadCursor()
		}
	}

	pk := streamKey(st)
	out, f := call(ctx, s, "Query", &sdk.QueryInput{
		TableName: aws.String(s.cfg.Table), ConsistentRead: aws.Bool(true),
		KeyConditionExpression:    aws.String("pk = :pk AND sk >= :from"),
		ExpressionAttributeValues: attributes{":pk": str(pk), ":from": pos(from)},
		FilterExpression:          aws.String("attribute_exists(c)"),
		ProjectionExpression:      aws.String(commandProjection),
		Limit:                     aws.Int32(int32(limit)),
	}, s.client().Query)
	if f != nil {
		return journal.CommandPage{}, f.readError()
	}

	s.clock.observe(out.ResultMetadata)
	var page journal.CommandPage
	for _, item := range out.Items {
		if s.isRecordExpired(item) {
			continue
		}
		c, err := decodeCommand(item)
		if err != nil {
			return journal.CommandPage{}, corruptItemError(pk, err)
		}
		page.Commands = append(page.Commands, c)
	}

	if len(out.LastEvaluatedKey) > 0 {
		r := &reader{m: out.LastEvaluatedKey}
		last := r.position(attrSK)
		if r.err != nil {
			return journal.CommandPage{}, corruptItemError(pk, r.err)
		}
		page.More, page.Next = true, journal.Cursor(position{last.seq, last.sub + 1}.number())
	}
	return page, nil
}

// ListClaims implements journal.Lister. It scans the table.
func (s *Store) ListClaims(ctx context.Context) ([]string, error) {
	rows, err := s.ListRows(ctx)
	return journal.Clusters(rows), err
}

// ListRows implements journal.RowLister. It scans the table.
func (s *Store) ListRows(ctx context.Context) ([]string, error) {
	return s.listNames(ctx, claimKey(""), func(rest string) string { return rest })
}

// ListViews implements journal.ViewLister, with the view names that were passed to [ViewKey]. It scans the table.
func (s *Store) ListViews(ctx context.Context) ([]string, error) {
	return s.listNames(ctx, viewPrefix, func(rest string) string {
		view, _, _ := strings.Cut(rest, "/")
		return unescapeType(view)
	})
}

// listNames scans the table for keys with a prefix, and returns their distinct names, sorted. nameOf gets a key
// without the prefix.
func (s *Store) listNames(ctx context.Context, prefix string, nameOf func(rest string) string) ([]string, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()

	in := &sdk.ScanInput{
		TableName: aws.String(s.cfg.Table), ConsistentRead: aws.Bool(true), ProjectionExpression: aws.String("pk"),
		FilterExpression:          aws.String("begins_with(pk, :kind)"),
		ExpressionAttributeValues: map[string]types.AttributeValue{":kind": str(prefix)},
	}
	names := map[string]bool{}
	for {
		out, f := call(ctx, s, "Scan", in, s.client().Scan)
		if f != nil {
			return nil, f.readError()
		}
		for _, item := range out.Items {
			r := &reader{m: item}
			pk := r.text(attrPK)
			if r.err != nil {
				return nil, corruptItemError(pk, r.err)
			}
			names[nameOf(strings.TrimPrefix(pk, prefix))] = true
		}

		if len(out.LastEvaluatedKey) == 0 {
			return slices.Sorted(maps.Keys(names)), nil
		}
		in.ExclusiveStartKey = out.LastEvaluatedKey
	}
}

// Probe implements journal.Prober without scanning the table. Probe looks for an event in
// the two places that [Store.Tail] reads: the index in which new events first appear, and
// the per-slice logs to which Tail later adds them.
//
// With Config.NoTail, events are in neither place. Probe then reports whether any shard of
// the type was ever claimed, because a node must claim a shard before writing events.
func (s *Store) Probe(ctx context.Context, entityType string, shards int) (bool, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return false, err
	}
	defer leave()

	var refs []ref
	if s.cfg.NoTail {
		for index := range shards {
			refs = append(refs, ref{pk: fenceKey(journal.Shard{Type: entityType, Index: index})})
		}
	} else {
		for index := range journal.Slices {
			refs = append(refs, ref{pk: orderKey(journal.Slice{Type: entityType, Index: index}, 0), at: origin()})
		}
	}

	items, err := s.getItems(ctx, refs, "pk, sk")
	if err != nil {
		return false, err
	}
	var found atomic.Bool
	found.Store(slices.ContainsFunc(items, func(m attributes) bool { return m != nil }))
	if found.Load() || s.cfg.NoTail {
		return found.Load(), nil
	}

	err = s.forEachParallel(journal.Slices, func(index int) error {
		refs, err := s.readPending(ctx, journal.Slice{Type: entityType, Index: index})
		if len(refs) > 0 {
			found.Store(true)
		}
		return err
	})
	return found.Load(), err
}
