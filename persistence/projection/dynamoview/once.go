package dynamoview

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/persistence/internal/handling"
)

// Once applies the writes for an event only once, even if the event is delivered again. It
// executes them in one transaction that also stores a record of the event. If this version of
// the projection already has such a record, Once changes nothing and returns nil, so pass all
// writes of an event in one call. It accepts up to MaxWrites writes, to any tables.
//
// entity and seq identify the event. If the view reads multiple entity types, make entity
// unique across them, for example by prefixing the type's name.
//
// If projections store their records in the same table, all but the first to handle an event
// need up to two more requests for it.
func (v Items) Once(ctx context.Context, entity string, seq uint64, writes ...types.TransactWriteItem) error {
	if err := v.check(); err != nil {
		return err
	}
	if v.Key == "" {
		return errors.New("dynamoview: Items.Key is empty: name the partition key of the table, which records of events need")
	}
	if len(writes) == 0 || len(writes) > MaxWrites {
		return fmt.Errorf("dynamoview: %d writes for one event: use 1 to %d", len(writes), MaxWrites)
	}

	// The first view to handle an event gets the key without a suffix. Stored records have that key, and it is the only
	// one that nodes of release 14 check.
	own := record{key: recordKey(entity, seq), expires: time.Now().Add(cmp.Or(v.Keep, DefaultKeep)).Unix()}
	if view := handling.Of(ctx); view != nil {
		own.view = view.Name
	}
	first, err := v.writeOnce(ctx, own, writes)
	switch {
	case err != nil || first == nil || own.view == "" || first.view == own.view:
		return err
	case first.view == "":
		reportUnowned(ctx)
		return nil
	}

	// The first record must not expire before this view's, or a redelivery would take its place and repeat the writes.
	if first.expires < own.expires {
		first.expires = own.expires
		if err := v.prolong(ctx, *first); err != nil {
			return err
		}
	}
	own.key += "/" + own.view
	_, err = v.writeOnce(ctx, own, writes)
	return err
}

// record states that a view has handled an event.
type record struct {
	key string
	// view is empty if the record counts for all views.
	view string
	// expires is in Unix seconds.
	expires int64
}

func (v Items) encodeRecord(r record) map[string]types.AttributeValue {
	item := map[string]types.AttributeValue{
		v.Key:   &types.AttributeValueMemberS{Value: r.key},
		Expires: &types.AttributeValueMemberN{Value: strconv.FormatInt(r.expires, 10)},
	}
	if r.view != "" {
		item[attrView] = &types.AttributeValueMemberS{Value: r.view}
	}
	return item
}

// writeOnce stores a record and executes the writes. If a record with that key exists, it returns that one instead.
func (v Items) writeOnce(ctx context.Context, r record, writes []types.TransactWriteItem) (existing *record, err error) {
	put := types.TransactWriteItem{Put: &types.Put{
		TableName: &v.Table, Item: v.encodeRecord(r),
		ConditionExpression: aws.String("attribute_not_exists(#key)"), ExpressionAttributeNames: map[string]string{"#key": v.Key},
		ReturnValuesOnConditionCheckFailure: types.ReturnValuesOnConditionCheckFailureAllOld,
	}}
	_, err = v.Client.TransactWriteItems(ctx, &sdk.TransactWriteItemsInput{TransactItems: append([]types.TransactWriteItem{put}, writes...)})
	if err == nil {
		return nil, nil
	}
	canceled, ok := errors.AsType[*types.TransactionCanceledException](err)
	if !ok || len(canceled.CancellationReasons) == 0 || aws.ToString(canceled.CancellationReasons[0].Code) != "ConditionalCheckFailed" {
		return nil, fmt.Errorf("dynamoview: write an event's effect: %w", err)
	}

	item := canceled.CancellationReasons[0].Item
	existing = &record{key: r.key}
	if view, ok := item[attrView].(*types.AttributeValueMemberS); ok {
		existing.view = view.Value
	}
	if expires, ok := item[Expires].(*types.AttributeValueMemberN); ok {
		existing.expires, _ = strconv.ParseInt(expires.Value, 10, 64) // an invalid time is replaced
	}
	return existing, nil
}

// prolong stores another view's record with a later expiry time, unless it has changed in the meantime.
func (v Items) prolong(ctx context.Context, r record) error {
	item := v.encodeRecord(r)
	_, err := v.Client.PutItem(ctx, &sdk.PutItemInput{
		TableName: &v.Table, Item: item,
		ConditionExpression:       aws.String("attribute_not_exists(#view) OR (#view = :view AND #expires < :expires)"),
		ExpressionAttributeNames:  map[string]string{"#view": attrView, "#expires": Expires},
		ExpressionAttributeValues: map[string]types.AttributeValue{":view": item[attrView], ":expires": item[Expires]},
	})
	return v.writeError(ctx, "prolong an event's record", err)
}

// recordKey returns the key of an event's record. Its length does not depend on the entity's id.
func recordKey(entity string, seq uint64) string {
	sum := sha256.Sum256([]byte(entity))
	return "holdfast-event/" + hex.EncodeToString(sum[:16]) + "/" + strconv.FormatUint(seq, 10)
}
