package dynamodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// part is one append of an atomic write, with the stream's head before and after it.
type part struct {
	*writing

	last, next *head
}

// AppendAtomic implements journal.Transactor. It writes the same items as Append, in a
// single TransactWriteItems request. DynamoDB cancels the whole request if a newer owner
// has taken over any of the streams. An empty append writes no item, and only checks that
// nothing has been added to its stream.
func (s *Store) AppendAtomic(ctx context.Context, batch []journal.Append) error {
	leave, err := s.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	return s.appendAtomic(ctx, splitAliases(batch))
}

// appendAtomic writes a batch without aliases.
func (s *Store) appendAtomic(ctx context.Context, batch []journal.Append) error {
	if err := journal.CheckAtomic(batch); err != nil || len(batch) == 0 {
		return err
	}

	parts := make([]part, len(batch))
	for i := range batch {
		parts[i].writing = newWriting(&batch[i])
		if err := parts[i].checkSize(s.cfg.content); err != nil {
			return err
		}
		if err := s.markUntailed(ctx, &batch[i]); err != nil {
			return err
		}
	}

	for range maxRounds {
		errs := make([]error, 2*len(parts)) // fence errors take precedence
		var wg sync.WaitGroup
		for i := range parts {
			p := &parts[i]
			wg.Go(func() { errs[i] = s.tokenCheck(ctx, p.Append)() })
			wg.Go(func() { p.last, errs[len(parts)+i] = s.findLast(ctx, p.writing) })
		}
		wg.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
		if lost, err := s.transact(ctx, parts); !lost {
			return err
		}
	}
	return unavailableError(fmt.Errorf("an atomic write conflicted with other writes %d times", maxRounds))
}

// transact writes the parts. It reports lost if nothing was written because a position was occupied.
func (s *Store) transact(ctx context.Context, parts []part) (lost bool, err error) {
	table, empty := aws.String(s.cfg.Table), aws.String("attribute_not_exists(pk)")
	// With one token for all attempts, the service runs at most one of them.
	in := &sdk.TransactWriteItemsInput{ClientRequestToken: aws.String(fmt.Sprintf("%x", newBatchID()))}
	for i := range parts {
		p := &parts[i]
		if i > 0 && p.pk == parts[i-1].pk {
			p.last = parts[i-1].next
		}
		var item attributes
		if p.next, item, err = s.itemAfter(p.writing, p.last); err != nil {
			return false, err
		}
		if err := s.closeItem(ctx, p.pk, p.last); err != nil {
			return false, err
		}

		item[attrBatch] = bin(p.batch[:])
		action := types.TransactWriteItem{Put: &types.Put{TableName: table, Item: item, ConditionExpression: empty}}
		if p.Empty() {
			action = types.TransactWriteItem{ConditionCheck: &types.ConditionCheck{TableName: table, Key: key(p.pk, p.next.at), ConditionExpression: empty}}
		}
		in.TransactItems = append(in.TransactItems, action)
	}

	if _, f := call(ctx, s, "TransactWriteItems", in, s.client().TransactWriteItems); f != nil {
		for _, p := range parts {
			s.hints.drop(p.pk)
		}

		put := slices.IndexFunc(parts, func(p part) bool { return !p.Empty() })
		switch api, _ := errors.AsType[smithy.APIError](f.err); {
		case !f.maybeRan && api != nil && api.ErrorCode() == "UnknownOperationException": // an emulator
			return false, fmt.Errorf("journal/dynamodb: the endpoint has no transactions: %w", errors.ErrUnsupported)
		case !f.condition:
			return false, f.writeError()
		case !f.maybeRan || put < 0:
			return true, nil
		}

		// The failed condition may be caused by an earlier attempt whose response was lost. The write is atomic, so one
		// item shows whether that attempt has succeeded.
		if lost, err := s.hasLostPosition(ctx, parts[put].pk, parts[put].next.at, parts[put].batch); lost || err != nil {
			return lost && err == nil, err
		}
	}

	for _, p := range parts {
		if !p.Empty() {
			err = cmp.Or(s.removeReplaced(ctx, p.writing, p.last, p.next), err)
		}
	}
	return false, err
}

// classifyCancellation classifies a TransactionCanceledException.
func classifyCancellation(err error) outcome {
	c, _ := errors.AsType[*types.TransactionCanceledException](err)
	has := func(code string) bool {
		return c != nil && slices.ContainsFunc(c.CancellationReasons, func(r types.CancellationReason) bool { return aws.ToString(r.Code) == code })
	}
	switch {
	case has("ConditionalCheckFailed"):
		return condition
	case has("TransactionConflict"), has("ThrottlingError"), has("ProvisionedThroughputExceeded"):
		return throttled
	}
	return refused
}
