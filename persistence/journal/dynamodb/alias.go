package dynamodb

import (
	"context"
	"errors"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// An item holds one command record, so an alias needs an item of its own.

// splitAlias returns an append that records only the alias of a, and one with everything else.
func splitAlias(a *journal.Append) (alias, rest journal.Append) {
	rest = *a
	rest.Alias = nil
	return journal.Append{Stream: a.Stream, Token: a.Token, Expected: a.Expected, Command: a.Alias, Time: a.Time}, rest
}

// appendWithAlias writes two items. An ordinary alias is written first, because a retry can pass it if the command is
// missing, and a transaction would cost twice as much. A long-lived alias needs one: without its command it would
// lose a webhook's message, and without the alias that message could run again.
func (s *Store) appendWithAlias(ctx context.Context, a *journal.Append, checkToken func() error) (uint64, error) {
	alias, rest := splitAlias(a)
	if rest.Empty() {
		return s.append(ctx, &alias, checkToken)
	}
	if err := newWriting(&rest).checkSize(s.cfg.content); err != nil {
		return 0, err
	}
	if a.Command != nil { // a duplicate must not leave an alias that describes another request
		if err := s.checkUnused(ctx, newWriting(&rest)); err != nil {
			return 0, err
		}
	}
	if a.Alias.Keep() == 0 {
		if _, err := s.append(ctx, &alias, checkToken); err != nil {
			return 0, err
		}
		return s.append(ctx, &rest, checkToken)
	}

	switch err := s.appendAtomic(ctx, []journal.Append{alias, rest}); {
	case err == nil:
		return a.Expected + uint64(len(a.Events)), nil
	case !errors.Is(err, errors.ErrUnsupported):
		return 0, err
	}

	// The emulator dynalite has no transactions, so the alias is written last, as journal.Append prescribes.
	seq, err := s.append(ctx, &rest, checkToken)
	if err != nil {
		return 0, err
	}
	alias.Expected = seq
	if _, err := s.append(ctx, &alias, checkToken); err != nil {
		// The cause is not wrapped, because it could claim that nothing was written.
		return 0, unknownResultError(fmt.Errorf("the append is written, but its alias is not: %s", err.Error()))
	}
	return seq, nil
}

// splitAliases returns an atomic batch in which each alias is a separate append.
func splitAliases(batch []journal.Append) []journal.Append {
	split := make([]journal.Append, 0, len(batch))
	for i := range batch {
		alias, rest := splitAlias(&batch[i])
		if alias.Command != nil {
			split = append(split, alias)
		}
		if alias.Command == nil || !rest.Empty() {
			split = append(split, rest)
		}
	}
	return split
}

// RenewCommand implements journal.Renewer.
func (s *Store) RenewCommand(ctx context.Context, st journal.Stream, id string) error {
	leave, err := s.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	if err := st.Check(); err != nil {
		return err
	}

	pk := streamKey(st)
	item, err := s.findCommand(ctx, pk, id)
	now, hasClock := s.clock.now() // without the service's time, records do not expire
	if err != nil || item == nil || !hasClock {
		return err
	}
	_, f := call(ctx, s, "UpdateItem", &sdk.UpdateItemInput{
		TableName: aws.String(s.cfg.Table), Key: key(pk, (&reader{m: item}).position(attrSK)),
		UpdateExpression: aws.String("SET k = :now"), ConditionExpression: aws.String("c = :id"),
		ExpressionAttributeValues: attributes{":now": num(uint64(now.Unix())), ":id": str(id)},
	}, s.client().UpdateItem)
	if f != nil && !f.condition {
		return f.writeError()
	}
	return nil
}
