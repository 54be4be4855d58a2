package dynamoview_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/persistence/projection/dynamoview"
)

// table keeps items by their key and knows the two conditions.
type table struct {
	items map[string]map[string]types.AttributeValue
	err   error
}

func text(v types.AttributeValue) string {
	switch v := v.(type) {
	case *types.AttributeValueMemberS:
		return v.Value
	case *types.AttributeValueMemberN:
		return v.Value
	}
	return ""
}

func (t *table) PutItem(_ context.Context, in *sdk.PutItemInput, _ ...func(*sdk.Options)) (*sdk.PutItemOutput, error) {
	if t.err != nil {
		return nil, t.err
	}
	seen := in.ExpressionAttributeNames["#seen"]
	old := t.items[text(in.Item["id"])]
	if have, ok := old[seen]; ok {
		was, _ := strconv.Atoi(text(have))
		now, _ := strconv.Atoi(text(in.ExpressionAttributeValues[":seq"]))
		if was >= now {
			return nil, &types.ConditionalCheckFailedException{}
		}
	}
	t.items[text(in.Item["id"])] = in.Item
	return &sdk.PutItemOutput{}, nil
}

func (t *table) UpdateItem(_ context.Context, in *sdk.UpdateItemInput, _ ...func(*sdk.Options)) (*sdk.UpdateItemOutput, error) {
	if t.err != nil {
		return nil, t.err
	}
	names, values := in.ExpressionAttributeNames, in.ExpressionAttributeValues
	id := text(in.Key["id"])
	was, none := strconv.Atoi(text(t.items[id][names["#seen"]]))
	now, _ := strconv.Atoi(text(values[":seq"]))
	if none != nil || was >= now {
		return nil, &types.ConditionalCheckFailedException{}
	}
	for part := range strings.SplitSeq(strings.TrimPrefix(*in.UpdateExpression, "SET "), ", ") {
		name, value, _ := strings.Cut(part, " = ")
		t.items[id][names[name]] = values[value]
	}
	return &sdk.UpdateItemOutput{}, nil
}

func (t *table) TransactWriteItems(_ context.Context, in *sdk.TransactWriteItemsInput, _ ...func(*sdk.Options)) (*sdk.TransactWriteItemsOutput, error) {
	if t.err != nil {
		return nil, t.err
	}
	record := in.TransactItems[0].Put.Item
	if t.items[text(record["id"])] != nil {
		return nil, &types.TransactionCanceledException{CancellationReasons: []types.CancellationReason{
			{Code: aws.String("ConditionalCheckFailed")}, {Code: aws.String("None")},
		}}
	}
	for _, w := range in.TransactItems {
		t.items[text(w.Put.Item["id"])] = w.Put.Item
	}
	return &sdk.TransactWriteItemsOutput{}, nil
}

func item(id, value string) map[string]types.AttributeValue {
	return map[string]types.AttributeValue{"id": &types.AttributeValueMemberS{Value: id}, "value": &types.AttributeValueMemberS{Value: value}}
}

func put(id, value string) types.TransactWriteItem {
	return types.TransactWriteItem{Put: &types.Put{TableName: aws.String("view"), Item: item(id, value)}}
}

func TestItemIgnoresRepeatedAndOlderEvents(t *testing.T) {
	db := &table{items: map[string]map[string]types.AttributeValue{}}
	v := dynamoview.Items{Client: db, Table: "view"}
	for _, step := range []struct {
		seq         uint64
		value, want string
	}{{1, "a", "a"}, {1, "again", "a"}, {3, "c", "c"}, {2, "late", "c"}, {4, "d", "d"}} {
		if err := v.Put(t.Context(), step.seq, item("alice", step.value)); err != nil {
			t.Fatal(err)
		}
		if got := text(db.items["alice"]["value"]); got != step.want {
			t.Errorf("after event %d: got %q, want %q", step.seq, got, step.want)
		}
	}
}

func TestUpdateKeepsLaterValue(t *testing.T) {
	db := &table{items: map[string]map[string]types.AttributeValue{}}
	v := dynamoview.Items{Client: db, Table: "view"}
	key := map[string]types.AttributeValue{"id": &types.AttributeValueMemberS{Value: "alice"}}
	update := func(seq uint64, value string) {
		t.Helper()
		if err := v.Update(t.Context(), seq, key, map[string]types.AttributeValue{"note": &types.AttributeValueMemberS{Value: value}}); err != nil {
			t.Fatal(err)
		}
	}
	update(2, "on nothing")
	if len(db.items) > 0 {
		t.Errorf("got %v, want no item made by an update", db.items)
	}

	for range 2 { // everything comes again
		if err := v.Put(t.Context(), 1, item("alice", "a")); err != nil {
			t.Fatal(err)
		}
		update(2, "first")
		update(3, "second")
	}

	update(2, "late")
	if got := db.items["alice"]; text(got["value"]) != "a" || text(got["note"]) != "second" || text(got[dynamoview.DefaultSeen]) != "3" {
		t.Errorf("got %v, want the last update's note, and the rest as it was put", got)
	}
}

func TestMultiItemEventAppliesOnce(t *testing.T) {
	db := &table{items: map[string]map[string]types.AttributeValue{}}
	v := dynamoview.Items{Client: db, Table: "view", Key: "id"}
	for _, value := range []string{"first", "second"} {
		if err := v.Once(t.Context(), "alice", 7, put("sum", value)); err != nil {
			t.Fatal(err)
		}
	}
	if err := v.Once(t.Context(), "bob", 7, put("other", "x")); err != nil {
		t.Fatal(err)
	}
	if got := text(db.items["sum"]["value"]); got != "first" || db.items["other"] == nil {
		t.Errorf("got %q, want the first effect only, and another entity's", got)
	}
}

func TestOtherFailuresAreErrors(t *testing.T) {
	down := errors.New("throttled")
	canceled := &types.TransactionCanceledException{CancellationReasons: []types.CancellationReason{{Code: aws.String("None")}, {Code: aws.String("ConditionalCheckFailed")}}}
	for _, cause := range []error{down, canceled} {
		v := dynamoview.Items{Client: &table{err: cause}, Table: "view", Key: "id"}
		if err := v.Put(t.Context(), 1, item("a", "b")); !errors.Is(err, cause) {
			t.Errorf("Put: got %v, want %v", err, cause)
		}
		if err := v.Update(t.Context(), 1, item("a", "b"), nil); !errors.Is(err, cause) {
			t.Errorf("Update: got %v, want %v", err, cause)
		}
		if err := v.Once(t.Context(), "a", 1, put("a", "b")); !errors.Is(err, cause) {
			t.Errorf("Once: got %v, want %v", err, cause)
		}
	}
}

func TestInvalidArgumentsAreReported(t *testing.T) {
	db := &table{items: map[string]map[string]types.AttributeValue{}}
	err := dynamoview.Items{Keep: -1}.Put(t.Context(), 1, item("a", "b"))
	for _, want := range []string{"Client", "Table", "Keep"} {
		if err == nil || !strings.Contains(err.Error(), "Items."+want) {
			t.Errorf("got %v, want Items.%s in it", err, want)
		}
	}

	full := dynamoview.Items{Client: db, Table: "view", Key: "id", Seen: "value"}
	for want, err := range map[string]error{
		"Items.Key":  dynamoview.Items{Client: db, Table: "view"}.Once(t.Context(), "a", 1, put("a", "b")),
		"0 writes":   full.Once(t.Context(), "a", 1),
		"100 writes": full.Once(t.Context(), "a", 1, make([]types.TransactWriteItem, 100)...),
		"Items.Seen": full.Put(t.Context(), 1, item("a", "b")),
		`"value"`:    full.Put(t.Context(), 1, item("a", "b")),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
}
