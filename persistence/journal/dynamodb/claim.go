package dynamodb

import (
	"context"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// checkFence returns an error unless a token is the current one of its shard.
func (s *Store) checkFence(ctx context.Context, sh journal.Shard, held journal.Token) error {
	current, err := s.readFence(ctx, sh)
	if err != nil {
		return err
	}
	if current != held || current == (journal.Token{}) {
		return &journal.FencedError{Shard: sh, Held: held, Current: current}
	}
	return nil
}

// fencedError returns the error for a token that is older than one in a stream.
func (s *Store) fencedError(ctx context.Context, sh journal.Shard, held, seen journal.Token) error {
	current, err := s.readFence(ctx, sh)
	if err != nil {
		return err
	}
	if current.Compare(seen) < 0 {
		current = seen // the entity has changed its shard, or the fence was lost
	}
	return &journal.FencedError{Shard: sh, Held: held, Current: current}
}

// readFence reads the current token of a shard, zero for none.
func (s *Store) readFence(ctx context.Context, sh journal.Shard) (journal.Token, error) {
	pk := fenceKey(sh)
	item, err := s.getItem(ctx, pk, position{}, "g, e, a")
	if err != nil || item == nil {
		return journal.Token{}, err
	}
	r := &reader{m: item}
	t := r.token()
	if r.err != nil {
		return journal.Token{}, corruptItemError(pk, r.err)
	}
	s.fences.recordToken(sh, t, false)
	return t, nil
}

// Claim implements journal.Journal. It makes one conditional update to the item that holds
// the shard's current token.
//
// If a response is lost, the update is retried and may run twice. That is harmless: the
// second token replaces the first, and no caller has seen the first.
func (s *Store) Claim(ctx context.Context, sh journal.Shard, generation, epoch uint64, owner string) (journal.Token, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return journal.Token{}, err
	}
	defer leave()
	if err := sh.Check(); err != nil {
		return journal.Token{}, err
	}

	pk := fenceKey(sh)
	out, f := call(ctx, s, "UpdateItem", &sdk.UpdateItemInput{
		TableName: aws.String(s.cfg.Table), Key: key(pk, position{}),
		UpdateExpression:    aws.String("SET g = :g, e = :e, w = :w ADD a :one"),
		ConditionExpression: aws.String("attribute_not_exists(pk) OR g < :g OR (g = :g AND e <= :e)"),
		ExpressionAttributeValues: attributes{
			":g": num(generation), ":e": num(epoch), ":w": str(owner), ":one": num(1),
		},
		ReturnValues: types.ReturnValueAllNew,
	}, s.client().UpdateItem)
	switch {
	case f == nil:
	case f.condition:
		held := journal.Token{Generation: generation, Epoch: epoch}
		current, err := s.readFence(ctx, sh)
		if err != nil {
			return journal.Token{}, err
		}
		return journal.Token{}, &journal.FencedError{Shard: sh, Held: held, Current: current}
	default:
		return journal.Token{}, f.writeError()
	}

	r := &reader{m: out.Attributes}
	t := r.token()
	if r.err != nil {
		return journal.Token{}, corruptItemError(pk, r.err)
	}
	s.fences.recordToken(sh, t, true)
	return t, nil
}

// ReadClaim implements journal.Arbiter.
func (s *Store) ReadClaim(ctx context.Context, cluster string) (journal.Claim, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return journal.Claim{}, err
	}
	defer leave()
	row, _, err := s.readClaim(context.WithValue(ctx, forArbiter{}, true), cluster)
	return row, err
}

func (s *Store) readClaim(ctx context.Context, cluster string) (journal.Claim, batchID, error) {
	pk := claimKey(cluster)
	item, err := s.getItem(ctx, pk, position{}, "")
	if err != nil || item == nil {
		return journal.Claim{}, batchID{}, err
	}

	r := &reader{m: item}
	row := journal.Claim{Generation: r.uint(attrGeneration), Owner: r.text(attrOwner), Version: r.uint(attrVersion)}
	var batch batchID
	copy(batch[:], r.binary(attrBatch))
	list, ok := item[attrVoters].(*types.AttributeValueMemberL)
	if !ok {
		r.fail(attrVoters, "is not a list")
	} else {
		for _, v := range list.Value {
			name, ok := v.(*types.AttributeValueMemberS)
			if !ok {
				r.fail(attrVoters, "is not a list of strings")
				break
			}
			row.Voters = append(row.Voters, name.Value)
		}
	}

	if r.err != nil {
		return journal.Claim{}, batchID{}, corruptItemError(pk, r.err)
	}
	return row, batch, nil
}

// SwapClaim implements journal.Arbiter with one conditional put.
func (s *Store) SwapClaim(ctx context.Context, cluster string, old uint64, next journal.Claim) (journal.Claim, bool, error) {
	leave, err := s.enter(ctx)
	if err != nil {
		return journal.Claim{}, false, err
	}
	defer leave()

	ctx = context.WithValue(ctx, forArbiter{}, true)
	next.Version = old + 1
	next.Voters = slices.Clone(next.Voters)
	voters := make([]types.AttributeValue, len(next.Voters))
	for i, v := range next.Voters {
		voters[i] = str(v)
	}

	batch := newBatchID()
	item := key(claimKey(cluster), position{})
	item[attrGeneration], item[attrOwner], item[attrVersion] = num(next.Generation), str(next.Owner), num(next.Version)
	item[attrVoters] = &types.AttributeValueMemberL{Value: voters}
	item[attrBatch] = bin(batch[:])
	in := &sdk.PutItemInput{
		TableName: aws.String(s.cfg.Table), Item: item,
		ConditionExpression: aws.String("attribute_not_exists(pk)"),
	}
	if old > 0 {
		in.ConditionExpression = aws.String("v = :old")
		in.ExpressionAttributeValues = attributes{":old": num(old)}
	}

	_, f := call(ctx, s, "PutItem", in, s.client().PutItem)
	switch {
	case f == nil:
		return next, true, nil
	case !f.condition:
		return journal.Claim{}, false, f.writeError()
	}

	// The condition has failed, possibly because an earlier attempt of this write succeeded without a response. The batch
	// ID in the row identifies its writer.
	row, wrote, err := s.readClaim(ctx, cluster)
	switch {
	case err != nil && f.maybeRan:
		return journal.Claim{}, false, unknownResultError(&without{err, journal.ErrUnavailable})
	case err != nil:
		return journal.Claim{}, false, err
	case f.maybeRan && wrote == batch:
		return row, true, nil
	case f.maybeRan && row.Version > next.Version:
		// The response was lost, and another node has since swapped the row, possibly replacing
		// this claim.
		return journal.Claim{}, false, journal.ErrUnknown
	}
	return row, false, nil
}
