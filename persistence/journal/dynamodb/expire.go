package dynamodb

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/smithy-go/middleware"

	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// A command record is part of an item of its stream. DynamoDB's TTL cannot remove it, because items must stay
// (see the package documentation). The store therefore ignores expired records. Removing one costs at least
// two write units, so the store removes only records with large replies, and those whose ID is used again.

const (
	// dateMargin covers the resolution of the Date header, which is one second, and the time in transit.
	dateMargin = 3 * time.Second
	// unstampedMargin extends the retention of records that have only the time of the node that wrote them.
	unstampedMargin = 30 * 24 * time.Hour

	// largeReply is the size from which storing a reply for a few months costs more than removing it.
	largeReply = 512
	// A sweep reads up to sweepItems items of a stream, and delays an append by at most sweepTimeout. A stream is
	// swept every sweepEvery, or with each large reply while expired records remain.
	sweepItems   = 64
	sweepTimeout = 500 * time.Millisecond
	sweepEvery   = time.Hour

	commandProjection = "sk, n, t, c, h, r, k"
)

// clock estimates DynamoDB's time. Only this time decides the age of command records, because a node whose
// clock is wrong by days would otherwise run commands twice.
type clock struct{ last atomic.Pointer[reading] }

// reading is the Date header of a response, and the node's time when the response arrived.
type reading struct{ server, at time.Time }

// observe records the Date header of a response.
func (c *clock) observe(response middleware.Metadata) {
	if server, ok := awsmiddleware.GetServerTime(response); ok {
		c.last.Store(&reading{server, time.Now()})
	}
}

// now returns DynamoDB's current time. ok is false if the endpoint sends no Date header.
func (c *clock) now() (_ time.Time, ok bool) {
	r := c.last.Load()
	if r == nil {
		return time.Time{}, false
	}
	return r.server.Add(time.Since(r.at)), true
}

// isRecordExpired reports whether the command record in an item had expired at the time of the last response.
func (s *Store) isRecordExpired(item attributes) bool {
	now, r := s.clock.last.Load(), &reader{m: item}
	c := journal.Command{ID: r.text(attrCommand)}
	start := r.time().Add(unstampedMargin)
	if r.has(attrStamp) {
		start = time.Unix(int64(r.uint(attrStamp)), 0).Add(dateMargin)
	}
	return now != nil && r.err == nil && now.server.Sub(start) > max(s.Retention(), c.Keep())
}

// confirmExpired is like isRecordExpired, but reads the recorded period before it reports an expiry, because another process
// may have raised it.
func (s *Store) confirmExpired(ctx context.Context, item attributes) (bool, error) {
	if !s.isRecordExpired(item) {
		return false, nil
	}
	if err := s.readRetention(ctx); err != nil {
		return false, err
	}
	return s.isRecordExpired(item), nil
}

func (s *Store) readRetention(ctx context.Context) error {
	retention, err := mark.Retention(ctx, s, s.cfg.Retention)
	if err == nil {
		s.retention.Store(int64(retention))
	}
	return err
}

// removeRecord removes the command record from an item.
func (s *Store) removeRecord(ctx context.Context, pk string, item attributes) error {
	if f := s.removeContents(ctx, pk, (&reader{m: item}).position(attrSK), "REMOVE c, h, r, k"); f != nil {
		return f.readError()
	}
	return nil
}

// sweepIfDue removes expired large replies from a stream to which w was written, if w has a large reply too.
// A failure is left to a later sweep.
func (s *Store) sweepIfDue(ctx context.Context, w *writing) {
	if w.Command == nil || len(w.Command.Reply) < largeReply || !s.hints.startSweep(w.pk) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	more, err := s.sweepReplies(ctx, w.pk)
	if err != nil {
		s.cfg.Logger.DebugContext(ctx, "expired replies are left in the table", slog.String("key", w.pk), slog.Any("error", err))
	}
	if more {
		s.hints.repeatSweep(w.pk)
	}
}

// sweepReplies continues where the last sweep of a stream stopped, and stops at the first large reply that has not
// expired. more reports whether it stopped earlier, because of its limit.
func (s *Store) sweepReplies(ctx context.Context, pk string) (more bool, err error) {
	if err := s.readRetention(ctx); err != nil {
		return false, err
	}
	cursor, err := s.getItem(ctx, sweepKey(pk), position{}, "")
	if err != nil {
		return false, err
	}
	from := (&reader{m: cursor}).positionOr0(attrUnstripped)
	out, f := call(ctx, s, "Query", &sdk.QueryInput{
		TableName: aws.String(s.cfg.Table), ConsistentRead: aws.Bool(true),
		KeyConditionExpression:    aws.String("pk = :pk AND sk >= :from"),
		ExpressionAttributeValues: attributes{":pk": str(pk), ":from": pos(from)},
		ProjectionExpression:      aws.String(commandProjection), Limit: aws.Int32(sweepItems),
	}, s.client().Query)
	if f != nil {
		return false, f.readError()
	}

	var expired []attributes
	next, more := from, len(out.LastEvaluatedKey) > 0
	for _, item := range out.Items {
		r := &reader{m: item}
		if r.has(attrCommand) && len(r.binary(attrReply)) >= largeReply {
			if !s.isRecordExpired(item) {
				more = false
				break
			}
			expired = append(expired, item)
		}
		next = r.position(attrSK).after(0)
	}

	if len(expired) == 0 && !more {
		return false, nil
	}
	if err := s.forEachParallel(len(expired), func(i int) error { return s.removeRecord(ctx, pk, expired[i]) }); err != nil {
		return false, err
	}

	cursor = key(sweepKey(pk), position{})
	cursor[attrUnstripped] = pos(next)
	if _, f := call(ctx, s, "PutItem", &sdk.PutItemInput{TableName: aws.String(s.cfg.Table), Item: cursor}, s.client().PutItem); f != nil {
		return false, f.readError()
	}
	return more, nil
}
