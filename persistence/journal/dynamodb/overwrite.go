package dynamodb

import (
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Overwrite implements journal.Overwriter. The first call with a token appends an item and marks it as open.
// Later calls update that item, which costs one write unit instead of three and adds nothing to the table.
func (s *Store) Overwrite(ctx context.Context, a journal.Append) (uint64, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return 0, err
	}
	defer leave()
	if err := a.Check(); err != nil {
		return 0, err
	}
	if len(a.Events) != 1 || a.Command != nil || a.Snapshot != nil || a.EraseReplies || a.Forgets() != a.Expected {
		return 0, &journal.InvalidError{Field: "overwrite", Reason: "must replace all events with one, and change nothing else"}
	}

	w := newWriting(&a)
	w.open = true
	if err := w.checkSize(s.cfg.content); err != nil {
		return 0, err
	}

	// Update the last item in place only if this store wrote it as an open item with the same token, it ends at the
	// expected event, and no removal is outstanding.
	if last := s.hints.get(w.pk); last != nil && last.writtenBy != (batchID{}) && last.token == a.Token && last.lastSeq() == a.Expected && last.strip.isZero() {
		if done, err := s.overwrite(ctx, w, last); err != nil {
			return 0, err
		} else if done {
			return a.Expected, nil
		}
	}
	return s.appendWriting(ctx, w, s.tokenCheck(ctx, &a))
}

// overwrite replaces the event in the open item last. It returns false if the item has changed, and nothing
// was written.
func (s *Store) overwrite(ctx context.Context, w *writing, last *head) (done bool, err error) {
	// Check the fence even with FenceAtActivation, because a new owner may not close the item; see
	// docs/internals/formats.md.
	if err := s.checkFence(ctx, w.Stream.Shard, w.Token); err != nil {
		return false, err
	}

	s.hints.drop(w.pk)
	_, f := call(ctx, s, "UpdateItem", &sdk.UpdateItemInput{
		TableName: aws.String(s.cfg.Table), Key: key(w.pk, last.at),
		UpdateExpression:          aws.String("SET p = :p, b = :b"),
		ConditionExpression:       aws.String("b = :old AND attribute_exists(j) AND attribute_exists(p)"),
		ExpressionAttributeValues: attributes{":p": bin(w.packed), ":b": bin(w.batch[:]), ":old": bin(last.writtenBy[:])},
	}, s.client().UpdateItem)
	switch {
	case f == nil:
	case !f.condition:
		return false, tooLargeError(f)
	case !f.maybeRan:
		return false, nil
	default:
		if lost, err := s.hasLostPosition(ctx, w.pk, last.at, w.batch); lost || err != nil {
			return false, err
		}
	}

	now := *last
	now.writtenBy = w.batch
	s.hints.put(w.pk, &now)
	return true, nil
}

// closeItem prevents further overwrites of an item. It must precede every item that follows an open one.
func (s *Store) closeItem(ctx context.Context, pk string, last *head) error {
	if last == nil || !last.open {
		return nil
	}
	if f := s.removeContents(ctx, pk, last.at, "REMOVE j"); f != nil {
		return unavailableError(fmt.Errorf("closing the last item of a stream: %w", f.err))
	}
	return nil
}
