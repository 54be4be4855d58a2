package dynamodb

import (
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// onDemandUnits is the read capacity per second for background work on a table without a limit. A new table
	// supports 12,000 units, and one partition supports 3,000.
	onDemandUnits = 1000
	// backgroundShare is the share of a table's read limit for background work.
	backgroundShare = 0.25
	// removedSeq is the sequence number of a stream while its items are being deleted.
	removedSeq = 1 << 62
)

// Bulk returns the operations that Holdfast's own tools use on many streams. Applications do not need it.
func (s *Store) Bulk() bulk.Access {
	return bulk.Access{
		Store: s, Summarize: s.summarize, Remove: s.removeStreams, Capacity: s.capacity, NoTail: s.cfg.NoTail,
		Untailed: s.readUntailed, AcknowledgeUntailed: s.acknowledgeUntailed,
		Scan: func(ctx context.Context, after journal.Cursor) (bulk.Scanned, error) { return s.scan(ctx, after, nil) },
	}
}

func (s *Store) capacity(ctx context.Context) (bulk.Capacity, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return bulk.Capacity{}, err
	}
	defer leave()

	out, f := call(ctx, s, "DescribeTable", &sdk.DescribeTableInput{TableName: aws.String(s.cfg.Table)}, s.client().DescribeTable)
	if f != nil {
		return bulk.Capacity{}, f.readError()
	}
	c := bulk.Capacity{Items: uint64(max(aws.ToInt64(out.Table.ItemCount), 0)), Units: onDemandUnits}
	if t := out.Table.ProvisionedThroughput; t != nil && aws.ToInt64(t.ReadCapacityUnits) > 0 {
		c.Units = min(c.Units, backgroundShare*float64(*t.ReadCapacityUnits))
	}
	if t := out.Table.OnDemandThroughput; t != nil && aws.ToInt64(t.MaxReadRequestUnits) > 0 {
		c.Units = min(c.Units, backgroundShare*float64(*t.MaxReadRequestUnits))
	}
	return c, nil
}

// eachPage calls use with all items of a key, in order.
func (s *Store) eachPage(ctx context.Context, pk, projection string, use func(items []attributes) error) error {
	in := &sdk.QueryInput{
		TableName: aws.String(s.cfg.Table), ConsistentRead: aws.Bool(true), ProjectionExpression: aws.String(projection),
		KeyConditionExpression: aws.String("pk = :pk"), ExpressionAttributeValues: attributes{":pk": str(pk)},
	}
	for {
		out, f := call(ctx, s, "Query", in, s.client().Query)
		if f != nil {
			return f.readError()
		}
		s.clock.observe(out.ResultMetadata)
		if err := use(out.Items); err != nil || len(out.LastEvaluatedKey) == 0 {
			return err
		}
		in.ExclusiveStartKey = out.LastEvaluatedKey
	}
}

func (s *Store) summarize(ctx context.Context, streams []journal.Stream) ([]bulk.Summary, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()

	out := make([]bulk.Summary, len(streams))
	return out, s.forEachParallel(len(streams), func(i int) error {
		pk := streamKey(streams[i])
		return s.eachPage(ctx, pk, headProjection+", t, c, h, r, k, s, q", func(items []attributes) error {
			for _, item := range items {
				if err := s.addItem(&out[i], item); err != nil {
					return corruptItemError(pk, err)
				}
			}
			return nil
		})
	})
}

// addItem adds the next item of a stream to its summary.
func (s *Store) addItem(sum *bulk.Summary, item attributes) error {
	h, err := decodeHead(item)
	if err != nil {
		return err
	}
	r := &reader{m: item}
	sum.Last, sum.Forgotten = h.lastSeq(), h.forgotten
	if h.count > 0 {
		sum.LastTime = r.time().UnixNano()
	} else if sum.Last == sum.Forgotten {
		sum.LastTime = 0
	}

	if h.snapAt.isZero() {
		sum.Snapshot, sum.SnapshotBytes = 0, 0
	} else if r.has(attrSnapshot) {
		sum.Snapshot, sum.SnapshotBytes = r.uint(attrSnapSeq), uint64(len(r.binary(attrSnapshot)))
	}

	if r.has(attrCommand) && !s.isRecordExpired(item) {
		c, err := decodeCommand(item)
		if err != nil {
			return err
		}
		sum.AddCommand(&c)
	}
	return r.err
}

func (s *Store) removeStreams(ctx context.Context, batch []bulk.Removal) error {
	leave, err := s.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()

	return s.forEachParallel(len(batch), func(i int) error {
		r, pk := batch[i], streamKey(batch[i].Stream)
		if err := s.checkFence(ctx, r.Stream.Shard, r.Token); err != nil {
			return err
		}
		if r.Command == "" {
			return s.removeStream(ctx, pk, r.Token)
		}
		item, err := s.findCommand(ctx, pk, r.Command)
		if err != nil || item == nil {
			return err
		}
		return s.removeRecord(ctx, pk, item)
	})
}

// removeStream deletes all items of a stream. It first adds an item that hides the others, and deletes that item
// last, so that an interrupted removal cannot be mistaken for a valid stream.
func (s *Store) removeStream(ctx context.Context, pk string, token journal.Token) error {
	defer s.hints.drop(pk)
	cover := &head{at: position{seq: removedSeq + 1}, token: token, forgotten: removedSeq}
	if _, err := s.putNew(ctx, pk, cover.at, cover.attributes(pk), newBatchID()); err != nil {
		return err
	}

	drop := func(at position) error {
		if _, f := call(ctx, s, "DeleteItem", &sdk.DeleteItemInput{TableName: aws.String(s.cfg.Table), Key: key(pk, at)}, s.client().DeleteItem); f != nil {
			return f.writeError()
		}
		return nil
	}
	err := s.eachPage(ctx, pk, "sk, n, o", func(items []attributes) error {
		return s.forEachParallel(len(items), func(i int) error {
			switch r := (&reader{m: items[i]}); {
			case r.uintOr0(attrCount) > 0 && !r.has(attrPending) && !s.cfg.NoTail:
				return fmt.Errorf("journal/dynamodb: key %q cannot be removed, because a reader has added it to its slice's order: copy into a new table", pk)
			case r.position(attrSK) != cover.at:
				return drop(r.position(attrSK))
			}
			return nil
		})
	})
	if err != nil {
		return err
	}
	return drop(cover.at)
}
