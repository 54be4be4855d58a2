// Package dynamoview writes the items of a view to DynamoDB idempotently, so that a redelivered
// event takes effect only once.
//
//	view := dynamoview.Items{Client: client, Table: "statements"}
//	projection.New(projection.Config[Moved, projection.NoTx]{
//		Name: "statements", Source: accounts, View: projection.Idempotent(nil),
//		Handle: func(ctx context.Context, _ projection.NoTx, e projection.Envelope[Moved]) error {
//			return view.Put(ctx, e.Seq, map[string]types.AttributeValue{...})
//		},
//	})
//
// Use it with projection.Idempotent. Such a projection cannot write to your table and
// record its own progress in one transaction, so it may deliver an event more than once. It
// always delivers the events of one entity in order.
//
// Use [Items.Put] and [Items.Update] for an item that belongs to one entity. They skip the
// write if the item already reflects the event. Use [Items.Once] for an item that combines
// multiple entities, such as a sum. Once stores a record of the event in the same
// transaction, and uses that record to detect a repeat.
//
// If the journal is in DynamoDB too, the view can share the journal's table. See ViewKey
// and Store.Client in package persistence/journal/dynamodb. The account statements in
// cmd/demo-bank are an example.
package dynamoview

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
)

// API is the subset of the SDK's client that this package uses.
type API interface {
	PutItem(ctx context.Context, in *sdk.PutItemInput, o ...func(*sdk.Options)) (*sdk.PutItemOutput, error)
	UpdateItem(ctx context.Context, in *sdk.UpdateItemInput, o ...func(*sdk.Options)) (*sdk.UpdateItemOutput, error)
	TransactWriteItems(ctx context.Context, in *sdk.TransactWriteItemsInput, o ...func(*sdk.Options)) (*sdk.TransactWriteItemsOutput, error)
}

// Items writes the items of a view to one table.
type Items struct {
	// Client of the SDK. Required.
	Client API
	// Table of the view. Required.
	Table string
	// Seen is the name of the attribute in which Put and Update store the sequence number
	// of the last event applied to an item. Defaults to "holdfast_seq".
	Seen string

	// Key is the name of the table's partition key, which must have type string. Only
	// [Items.Once] requires it, to store its records of handled events. Once does not work
	// with a table that has a sort key.
	Key string
	// Keep is how long [Items.Once] remembers that an event was handled. It must exceed the
	// longest delay after which an event can be delivered again, for example after all
	// nodes restart. Defaults to 30 days.
	//
	// Each record stores its expiry time, in Unix seconds, in the attribute
	// "holdfast_expires". Use that attribute as the table's TTL.
	Keep time.Duration
}

// Attributes that the package writes.
const (
	DefaultSeen = "holdfast_seq"
	Expires     = "holdfast_expires"
	// MaxWrites is the maximum number of writes in one call to [Items.Once]. DynamoDB
	// allows 100 writes per transaction, and Once needs one to record the event.
	MaxWrites = 99
)

// DefaultKeep is the default of Items.Keep.
const DefaultKeep = 30 * 24 * time.Hour

func (v Items) seenName() string {
	if v.Seen == "" {
		return DefaultSeen
	}
	return v.Seen
}

func (v Items) check() error {
	var errs []error
	if v.Client == nil {
		errs = append(errs, errors.New("dynamoview: Items.Client is required"))
	}
	if v.Table == "" {
		errs = append(errs, errors.New("dynamoview: Items.Table is empty: name the view's table"))
	}
	if v.Keep < 0 {
		errs = append(errs, fmt.Errorf("dynamoview: Items.Keep is %v: it must be positive, or 0 for %v", v.Keep, DefaultKeep))
	}
	return errors.Join(errs...)
}

// Put writes an item that belongs to one entity. seq is the sequence number of the event
// being handled. If the stored item was written for the same event or a later one, Put
// changes nothing and returns nil.
//
// item must contain the table's key attributes. It must not contain the attribute named by
// Items.Seen, which Put adds.
func (v Items) Put(ctx context.Context, seq uint64, item map[string]types.AttributeValue) error {
	if err := v.check(); err != nil {
		return err
	}
	item = maps.Clone(item)
	number := &types.AttributeValueMemberN{Value: strconv.FormatUint(seq, 10)}
	if _, taken := item[v.seenName()]; taken {
		return fmt.Errorf("dynamoview: the item has the attribute %q, which records the last applied event: set a different Items.Seen", v.seenName())
	}

	item[v.seenName()] = number
	condition := "attribute_not_exists(#seen) OR #seen < :seq"
	_, err := v.Client.PutItem(ctx, &sdk.PutItemInput{
		TableName: &v.Table, Item: item, ConditionExpression: &condition,
		ExpressionAttributeNames:  map[string]string{"#seen": v.seenName()},
		ExpressionAttributeValues: map[string]types.AttributeValue{":seq": number},
	})
	return writeError("put", err)
}

// writeError returns the error of a write, nil if only its condition did not hold.
func writeError(what string, err error) error {
	if _, ok := errors.AsType[*types.ConditionalCheckFailedException](err); ok || err == nil {
		return nil
	}
	return fmt.Errorf("dynamoview: %s: %w", what, err)
}

// Update sets attributes of an item that Put has written. key contains the item's key
// attributes, and seq is the sequence number of the event being handled.
//
// Update changes nothing and returns nil if the item does not exist, or if it was last
// written for the same event or a later one.
func (v Items) Update(ctx context.Context, seq uint64, key, attributes map[string]types.AttributeValue) error {
	if err := v.check(); err != nil {
		return err
	}
	names := map[string]string{"#seen": v.seenName()}
	values := map[string]types.AttributeValue{":seq": &types.AttributeValueMemberN{Value: strconv.FormatUint(seq, 10)}}
	set := "SET #seen = :seq"
	for i, name := range slices.Sorted(maps.Keys(attributes)) {
		n := strconv.Itoa(i)
		names["#"+n], values[":"+n] = name, attributes[name]
		set += ", #" + n + " = :" + n
	}

	condition := "#seen < :seq"
	_, err := v.Client.UpdateItem(ctx, &sdk.UpdateItemInput{
		TableName: &v.Table, Key: key, UpdateExpression: &set, ConditionExpression: &condition,
		ExpressionAttributeNames: names, ExpressionAttributeValues: values,
	})
	return writeError("update", err)
}

// Once applies the writes for an event only once, even if the event is delivered again. It
// executes them in one transaction that also stores a record of the event. If the record
// already exists, Once changes nothing and returns nil. It accepts up to MaxWrites writes,
// to any tables.
//
// entity and seq identify the event. If the view reads multiple entity types, make entity
// unique across them, for example by prefixing the type's name.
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

	keep := v.Keep
	if keep == 0 {
		keep = DefaultKeep
	}
	condition := "attribute_not_exists(#key)"
	record := types.TransactWriteItem{Put: &types.Put{
		TableName: &v.Table, ConditionExpression: &condition, ExpressionAttributeNames: map[string]string{"#key": v.Key},
		Item: map[string]types.AttributeValue{
			v.Key:   &types.AttributeValueMemberS{Value: recordKey(entity, seq)},
			Expires: &types.AttributeValueMemberN{Value: strconv.FormatInt(time.Now().Add(keep).Unix(), 10)},
		},
	}}
	_, err := v.Client.TransactWriteItems(ctx, &sdk.TransactWriteItemsInput{TransactItems: append([]types.TransactWriteItem{record}, writes...)})
	if canceled, ok := errors.AsType[*types.TransactionCanceledException](err); ok && len(canceled.CancellationReasons) > 0 {
		if code := canceled.CancellationReasons[0].Code; code != nil && *code == "ConditionalCheckFailed" {
			return nil
		}
	}
	if err != nil {
		return fmt.Errorf("dynamoview: write an event's effect: %w", err)
	}
	return nil
}

// recordKey returns the key of an event's record. Its length does not depend on the entity's id.
func recordKey(entity string, seq uint64) string {
	sum := sha256.Sum256([]byte(entity))
	return "holdfast-event/" + hex.EncodeToString(sum[:16]) + "/" + strconv.FormatUint(seq, 10)
}
