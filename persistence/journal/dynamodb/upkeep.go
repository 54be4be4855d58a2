package dynamodb

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// claimStream ensures that the last item of a stream has this token or a newer one. If not, it writes an item
// without events. From then on, a writer with an older token is refused. Its earlier append is before this
// item, or will never be in the stream. claimStream returns the last item.
func (s *Store) claimStream(ctx context.Context, pk string, token journal.Token) (*head, error) {
	for range maxRounds {
		last, err := s.loadHead(ctx, pk)
		if err != nil {
			return nil, err
		}
		if last != nil && last.token.Compare(token) >= 0 {
			return last, nil
		}
		if err := s.closeItem(ctx, pk, last); err != nil {
			return nil, err
		}

		h := last.successor(token)
		item := h.attributes(pk)
		item[attrTime] = &types.AttributeValueMemberN{Value: fmt.Sprint(time.Now().UnixNano())}
		lost, err := s.putNew(ctx, pk, h.at, item, newBatchID())
		switch {
		case err != nil:
			// Whether the claim was written matters only to this reader, which can repeat it.
			return nil, unavailableError(fmt.Errorf("claiming a stream: %w", &without{err, journal.ErrUnknown}))
		case !lost:
			s.hints.put(pk, h)
			return h, nil
		}
	}
	return nil, unavailableError(fmt.Errorf("key %q: others wrote to it %d times meanwhile", pk, maxRounds))
}

// stripForgotten removes the contents of forgotten items. The items themselves stay, so that no writer can use their
// positions again. before is the item before the last one, nil if unknown.
func (s *Store) stripForgotten(ctx context.Context, pk string, before, last *head) error {
	// No query is needed if the previous item holds all newly forgotten events, and there is no snapshot to remove and no
	// reply to erase. That is the usual case for a durable state.
	if last.erasing.isZero() && before != nil && before.count > 0 && before.snapAt.isZero() && before.at.seq == last.strip.seq && before.lastSeq() == last.forgotten {
		if f := s.removeContents(ctx, pk, before.at, "REMOVE p, s, q"); f != nil {
			return f.err
		}
		s.cacheStripped(pk, last)
		return nil
	}

	in := &sdk.QueryInput{
		TableName: aws.String(s.cfg.Table), ConsistentRead: aws.Bool(true),
		KeyConditionExpression: aws.String("pk = :pk AND sk BETWEEN :from AND :end"),
		FilterExpression:       aws.String("attribute_exists(p) OR attribute_exists(s)"),
		ExpressionAttributeValues: attributes{
			// Include the items after the forgotten ones, because a snapshot of these may follow.
			":pk": str(pk), ":from": pos(last.strip), ":end": pos(last.at),
		},
		ProjectionExpression: aws.String("pk, sk, n, c"),
	}
	if !last.erasing.isZero() {
		in.FilterExpression = aws.String("attribute_exists(p) OR attribute_exists(s) OR attribute_exists(c)")
	}

	for {
		out, f := call(ctx, s, "Query", in, s.client().Query)
		if f != nil {
			return f.err
		}

		err := s.forEachParallel(len(out.Items), func(i int) error {
			r := &reader{m: out.Items[i]}
			at := r.position(attrSK)
			remove := "REMOVE p, s, q"
			switch {
			case r.err != nil:
				return r.err
			case at == last.at, at == last.snapAt:
				return nil
			case at.seq+r.uintOr0(attrCount) > last.forgotten+1: // some of its events stay
				remove = "REMOVE s, q"
			}

			if r.has(attrCommand) && at.compare(last.erasing) < 0 {
				remove = "SET r = :erased " + remove
			}
			if f := s.removeContents(ctx, pk, at, remove); f != nil {
				return f.err
			}
			return nil
		})
		if err != nil {
			return err
		}
		if len(out.LastEvaluatedKey) == 0 {
			break
		}
		in.ExclusiveStartKey = out.LastEvaluatedKey
	}

	s.cacheStripped(pk, last)
	return nil
}

// cacheStripped caches that nothing is left to strip.
func (s *Store) cacheStripped(pk string, last *head) {
	done := *last
	done.strip, done.erasing = position{}, position{}
	s.hints.put(pk, &done)
}

// removeContents removes attributes of an item, if the item exists.
func (s *Store) removeContents(ctx context.Context, pk string, at position, remove string) *failure {
	in := &sdk.UpdateItemInput{
		TableName: aws.String(s.cfg.Table), Key: key(pk, at),
		UpdateExpression:    aws.String(remove),
		ConditionExpression: aws.String("attribute_exists(pk)"),
	}
	if strings.HasPrefix(remove, "SET r") {
		in.ExpressionAttributeValues = attributes{":erased": bin([]byte(journal.ErasedReply))}
	}
	_, f := call(ctx, s, "UpdateItem", in, s.client().UpdateItem)
	if f != nil && f.condition {
		return nil
	}
	return f
}

// dropSnapshot removes a snapshot that was replaced. If that fails, the snapshot stays without being used.
func (s *Store) dropSnapshot(ctx context.Context, pk string, at position) {
	if f := s.removeContents(ctx, pk, at, "REMOVE s, q"); f != nil {
		s.cfg.Logger.DebugContext(ctx, "replaced snapshot is left in the table", slog.String("key", pk), slog.Any("error", f.err))
	}
}

// forEachParallel runs do for 0 to n-1, several in parallel, and returns the first error.
func (s *Store) forEachParallel(n int, do func(i int) error) error {
	if n == 1 {
		return do(0)
	}
	const width = 32
	errs := make([]error, n)
	next := make(chan int)
	var wg sync.WaitGroup
	for range min(n, width, s.cfg.Concurrency) {
		wg.Go(func() {
			for i := range next {
				errs[i] = do(i)
			}
		})
	}

	for i := range n {
		next <- i
	}
	close(next)
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
