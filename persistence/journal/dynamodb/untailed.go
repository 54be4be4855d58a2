package dynamodb

import (
	"context"
	"crypto/rand"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// untailedKey is the key of the mark on an entity type that has events which Tail never returns.
func untailedKey(entityType string) string { return "%untailed/" + escapeType(entityType) }

// acknowledgedKey is the key of the last mark that a reader has acknowledged.
func acknowledgedKey(entityType, reader string) string { return untailedKey(entityType) + "/" + reader }

// markUntailed marks an entity type before a store with NoTail writes its first event of that type. Each store writes
// a new random mark, so a projection also notices events that were written after it had acknowledged an earlier one.
func (s *Store) markUntailed(ctx context.Context, a *journal.Append) error {
	if !s.cfg.NoTail || len(a.Events) == 0 {
		return nil
	}
	if _, marked := s.untailed.Load(a.Stream.Type); marked {
		return nil
	}

	if err := s.writeMark(ctx, untailedKey(a.Stream.Type), rand.Text()); err != nil {
		return err
	}
	s.untailed.Store(a.Stream.Type, nil)
	return nil
}

// readUntailed implements bulk.Access.Untailed.
func (s *Store) readUntailed(ctx context.Context, entityType, reader string) (mark string, acknowledged bool, err error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return "", false, err
	}
	defer leave()

	mark, err = s.readMark(ctx, untailedKey(entityType))
	if err != nil || mark == "" {
		return "", false, err
	}
	last, err := s.readMark(ctx, acknowledgedKey(entityType, reader))
	return mark, last == mark, err
}

// acknowledgeUntailed implements bulk.Access.AcknowledgeUntailed.
func (s *Store) acknowledgeUntailed(ctx context.Context, entityType, reader, mark string) error {
	leave, err := s.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	return s.writeMark(ctx, acknowledgedKey(entityType, reader), mark)
}

// readMark returns the mark under a key, or "" if there is none.
func (s *Store) readMark(ctx context.Context, pk string) (string, error) {
	item, err := s.getItem(ctx, pk, position{}, "")
	if err != nil || item == nil {
		return "", err
	}
	r := &reader{m: item}
	mark := r.text(attrOwner)
	if r.err != nil {
		return "", corruptItemError(pk, r.err)
	}
	return mark, nil
}

func (s *Store) writeMark(ctx context.Context, pk, mark string) error {
	item := key(pk, position{})
	item[attrOwner] = str(mark)
	if _, f := call(ctx, s, "PutItem", &sdk.PutItemInput{TableName: aws.String(s.cfg.Table), Item: item}, s.client().PutItem); f != nil {
		return f.readError() // no event has been written
	}
	return nil
}
