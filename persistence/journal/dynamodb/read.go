package dynamodb

import (
	"context"
	"errors"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Read implements journal.Journal. Read may also write: if this store has claimed the
// stream's shard, the first Read adds a marker item to the stream. The marker keeps the
// shard's previous owner from appending to the stream.
func (s *Store) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return journal.Page{}, err
	}
	defer leave()
	if err := st.Check(); err != nil {
		return journal.Page{}, err
	}
	limit = bulk.PageLimit(limit)

	pk := streamKey(st)
	for range maxRounds {
		last, err := s.prepareRead(ctx, st.Shard, pk)
		if err != nil {
			return journal.Page{}, err
		}
		page, whole, err := s.readPage(ctx, pk, last, false, after, limit)
		if err != nil || whole {
			return page, err
		}
	}
	return journal.Page{}, corruptEventError(pk, after+1, fmt.Errorf("events from there on are missing, in %d readings", maxRounds))
}

// readPage reads the events after a number. whole is false if some of them were removed meanwhile.
// If last is from the cache, whole is also false unless the read confirms that it is still the last item.
func (s *Store) readPage(ctx context.Context, pk string, last *head, cached bool, after uint64, limit int) (page journal.Page, whole bool, err error) {
	if last != nil && after < last.forgotten {
		after, page.Forgotten = last.forgotten, last.forgotten
	}
	if after >= last.lastSeq() {
		return page, !cached, nil
	}

	in := &sdk.QueryInput{
		TableName: aws.String(s.cfg.Table), ConsistentRead: aws.Bool(true),
		KeyConditionExpression:    aws.String("pk = :pk AND sk >= :from"),
		ExpressionAttributeValues: attributes{":pk": str(pk), ":from": pos(position{seq: after + 1})},
		Limit:                     aws.Int32(int32(limit) + 1),
	}

	size := 0
	add := func(items []attributes) (full bool, err error) {
		for _, item := range items {
			events, err := decodeEvents(item)
			if err != nil {
				return true, corruptEventError(pk, after+1+uint64(len(page.Events)), err)
			}
			for _, e := range events {
				if e.Seq <= after {
					continue
				}
				if len(page.Events) == limit || size > journal.MaxPageBytes {
					page.More = true
					return true, nil
				}
				size += len(e.Payload)
				page.Events = append(page.Events, e)
			}
		}
		return false, nil
	}

	for first := true; ; first = false {
		out, f := call(ctx, s, "Query", in, s.client().Query)
		if f != nil {
			return page, false, f.readError()
		}
		items := out.Items
		// A cached head is confirmed only if a single response reaches the end of the stream, and ends with that item.
		if cached && (len(items) == 0 || len(out.LastEvaluatedKey) > 0 || (&reader{m: items[len(items)-1]}).position(attrSK) != last.at) {
			return page, false, nil
		}

		// An item's key is the number of its first event, so the first wanted event may be inside the previous item.
		if first && !startsAt(items, after+1) {
			within, err := s.itemBefore(ctx, pk, position{seq: after + 1})
			if err != nil {
				return page, false, err
			}
			items = append(within, items...)
		}

		full, err := add(items)
		if err != nil {
			return page, false, err
		}
		if full || len(out.LastEvaluatedKey) == 0 {
			break
		}
		in.ExclusiveStartKey = out.LastEvaluatedKey
	}

	// After a gap or an early end, the caller reads again, because events may have been removed during this read.
	for i, e := range page.Events {
		if e.Seq != after+1+uint64(i) {
			return page, false, nil
		}
	}
	return page, page.More || after+uint64(len(page.Events)) >= last.lastSeq(), nil
}

// startsAt reports whether the first item with events starts at seq.
func startsAt(items []attributes, seq uint64) bool {
	for _, item := range items {
		r := &reader{m: item}
		if r.uint(attrCount) > 0 {
			return r.position(attrSK).seq == seq
		}
	}
	return false
}

// itemBefore reads the last item before a position. It may contain the event at that position.
func (s *Store) itemBefore(ctx context.Context, pk string, at position) ([]attributes, error) {
	out, f := call(ctx, s, "Query", &sdk.QueryInput{
		TableName: aws.String(s.cfg.Table), ConsistentRead: aws.Bool(true),
		KeyConditionExpression:    aws.String("pk = :pk AND sk < :next"),
		ExpressionAttributeValues: attributes{":pk": str(pk), ":next": pos(at)},
		ScanIndexForward:          aws.Bool(false), Limit: aws.Int32(1),
	}, s.client().Query)
	if f != nil {
		return nil, f.readError()
	}
	return out.Items, nil
}

// prepareRead returns the last item of a stream. If this store owns the shard, it first claims the stream,
// and completes a removal that an earlier owner has not finished.
func (s *Store) prepareRead(ctx context.Context, sh journal.Shard, pk string) (*head, error) {
	fence := s.fences.get(sh)
	if !fence.owned {
		return s.loadHead(ctx, pk)
	}
	last, err := s.claimStream(ctx, pk, fence.token)
	if err != nil {
		return nil, err
	}
	if !last.strip.isZero() && last.token == fence.token {
		if err := s.stripForgotten(ctx, pk, nil, last); err != nil {
			return nil, unavailableError(err)
		}
	}
	return last, nil
}

// Snapshot implements journal.Journal.
func (s *Store) Snapshot(ctx context.Context, st journal.Stream) (journal.Snapshot, bool, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return journal.Snapshot{}, false, err
	}
	defer leave()
	if err := st.Check(); err != nil {
		return journal.Snapshot{}, false, err
	}

	pk := streamKey(st)
	for range maxRounds {
		last, err := s.loadHead(ctx, pk)
		if err != nil || last == nil || last.snapAt.isZero() {
			return journal.Snapshot{}, false, err
		}
		if snap, ok, err := s.snapshotAt(ctx, pk, last.snapAt); ok || err != nil {
			return snap, ok, err
		}
	}
	return journal.Snapshot{}, false, unavailableError(errors.New("the snapshot was replaced again and again"))
}

// snapshotAt reads the snapshot in an item. ok is false if it was replaced or forgotten concurrently.
func (s *Store) snapshotAt(ctx context.Context, pk string, at position) (snap journal.Snapshot, ok bool, err error) {
	item, err := s.getItem(ctx, pk, at, "s, q")
	r := &reader{m: item}
	if err != nil || !r.has(attrSnapshot) {
		return snap, false, err
	}
	snap = journal.Snapshot{Seq: r.uint(attrSnapSeq), Payload: r.binary(attrSnapshot)}
	if r.err != nil {
		return journal.Snapshot{}, false, corruptItemError(pk, r.err)
	}
	return snap, true, nil
}

// Self implements journal.Loader and journal.Overwriter.
func (s *Store) Self() journal.Streams { return s }

// Load implements journal.Loader. Like Read, it may add a marker item to the stream.
func (s *Store) Load(ctx context.Context, st journal.Stream) (journal.Head, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return journal.Head{}, err
	}
	defer leave()
	if err := st.Check(); err != nil {
		return journal.Head{}, err
	}

	pk := streamKey(st)
	for round := range maxRounds {
		last := s.hints.get(pk)
		// The first round tries the cached head if prepareRead would have nothing to do: no removal is outstanding, and
		// the stream is already claimed. readPage then confirms the head, which requires events after the snapshot.
		cached := round == 0 && last != nil && last.strip.isZero() && last.token.Compare(s.fences.get(st.Shard).token) >= 0 && last.snapAt != last.at
		if !cached {
			last, err = s.prepareRead(ctx, st.Shard, pk)
		}

		var head journal.Head
		whole := true
		if err == nil && last != nil && !last.snapAt.isZero() {
			head.Snapshot, whole, err = s.snapshotAt(ctx, pk, last.snapAt)
		}
		if err == nil && whole {
			head.Page, whole, err = s.readPage(ctx, pk, last, cached, head.Snapshot.Seq, journal.MaxPage)
		}
		if err != nil {
			return journal.Head{}, err
		}
		if whole {
			return head, nil
		}
	}
	return journal.Head{}, corruptItemError(pk, fmt.Errorf("its snapshot or some events are missing, in %d readings", maxRounds))
}

// Command implements journal.Journal.
func (s *Store) Command(ctx context.Context, st journal.Stream, id string) (journal.Command, bool, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return journal.Command{}, false, err
	}
	defer leave()
	if err := st.Check(); err != nil {
		return journal.Command{}, false, err
	}

	pk := streamKey(st)
	last := s.hints.get(pk)
	item, err := s.findCommand(ctx, pk, id)
	switch {
	case err != nil:
		return journal.Command{}, false, err
	case item == nil:
		s.hints.noteUnused(pk, last, id)
		return journal.Command{}, false, nil
	}
	if expired, err := s.confirmExpired(ctx, item); expired || err != nil {
		return journal.Command{}, false, err
	}

	cmd, err := decodeCommand(item)
	if err != nil {
		return journal.Command{}, false, corruptItemError(pk, err)
	}
	return cmd, true, nil
}

// findCommand looks up an id in the command index, and returns its item, nil for none. The record may have
// expired. The index is local, so it is consistent.
func (s *Store) findCommand(ctx context.Context, pk, id string) (attributes, error) {
	if id == "" {
		return nil, nil
	}
	out, f := call(ctx, s, "Query", &sdk.QueryInput{
		TableName: aws.String(s.cfg.Table), IndexName: aws.String(indexCommand), ConsistentRead: aws.Bool(true),
		KeyConditionExpression:    aws.String("pk = :pk AND c = :id"),
		ExpressionAttributeValues: attributes{":pk": str(pk), ":id": str(id)},
		ProjectionExpression:      aws.String("sk"),
	}, s.client().Query)
	if f != nil {
		return nil, f.readError()
	}

	s.clock.observe(out.ResultMetadata)
	if len(out.Items) == 0 {
		return nil, nil
	}
	r := &reader{m: out.Items[0]}
	at := r.position(attrSK)
	if r.err != nil {
		return nil, corruptItemError(pk, r.err)
	}

	item, err := s.getItem(ctx, pk, at, commandProjection)
	if err != nil || item[attrCommand] == nil { // it has expired, and was removed concurrently
		return nil, err
	}
	return item, nil
}
