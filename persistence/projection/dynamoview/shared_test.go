//go:build dynamodb

package dynamoview_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/persistence/internal/handling"
	"github.com/holdfast-go/holdfast/persistence/projection/dynamoview"
)

func inView(t *testing.T, name string) context.Context {
	return handling.With(t.Context(), &handling.View{Name: name})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func keyOf(id string) map[string]types.AttributeValue {
	return map[string]types.AttributeValue{"id": &types.AttributeValueMemberS{Value: id}}
}

func increment(v dynamoview.Items, id string) types.TransactWriteItem {
	return types.TransactWriteItem{Update: &types.Update{
		TableName: &v.Table, Key: keyOf(id), UpdateExpression: aws.String("ADD amount :n"),
		ExpressionAttributeValues: map[string]types.AttributeValue{":n": &types.AttributeValueMemberN{Value: "1"}},
	}}
}

func TestViewsShareRecordsOnTheService(t *testing.T) {
	v, read := createTable(t)
	views := []string{"revenue/v1", "count/v1", "revenue/v2"}
	for range 2 {
		for i, view := range views {
			v.Keep = time.Duration(i+1) * time.Hour
			must(t, v.Once(inView(t, view), "alice", 1, increment(v, view)))
		}
	}
	must(t, v.Once(t.Context(), "alice", 1, increment(v, views[0]))) // as on a node of release 14

	for _, view := range views {
		if got := read(view, "amount"); got != "1" {
			t.Errorf("%s: got %q, want 1", view, got)
		}
	}
	expires, _ := strconv.ParseInt(read(dynamoview.RecordKey("alice", 1), dynamoview.Expires), 10, 64)
	if left := time.Until(time.Unix(expires, 0)); left <= 2*time.Hour {
		t.Errorf("the first record expires in %v, want the longest Keep of all views", left)
	}
}

func TestViewsShareItemOnTheService(t *testing.T) {
	v, read := createTable(t)
	first, second, notes := inView(t, "profile/v1"), inView(t, "profile/v2"), inView(t, "notes/v1")
	note := func(ctx context.Context, seq uint64, id, value string) {
		must(t, v.Update(ctx, seq, keyOf(id), map[string]types.AttributeValue{"note": &types.AttributeValueMemberS{Value: value}}))
	}

	must(t, v.Put(first, 5, item("alice", "old version")))
	must(t, v.Put(second, 4, item("alice", "new version")))
	note(notes, 4, "alice", "applied")
	note(notes, 4, "alice", "repeated")
	note(notes, 3, "alice", "late")
	must(t, v.Put(second, 4, item("alice", "repeated")))
	note(notes, 4, "nobody", "applied")

	if value, got := read("alice", "value"), read("alice", "note"); value != "new version" || got != "applied" {
		t.Errorf("got the value %q and the note %q, want the first delivery to each view", value, got)
	}
	if read("nobody", "note") != "" {
		t.Error("Update has created an item")
	}
	if handling.Of(second).SkippedUnowned.Load() || handling.Of(notes).SkippedUnowned.Load() {
		t.Error("a view's own write was reported as that of an unknown view")
	}
}

// Outside a handler, the methods write the same data as release 14. It prevents a repeat, and the projection is notified.
func TestOldRecordsOnTheService(t *testing.T) {
	v, read := createTable(t)
	for name, write := range map[string]func(ctx context.Context, value string) error{
		"once":   func(ctx context.Context, value string) error { return v.Once(ctx, "alice", 1, putIn(v, "once", value)) },
		"put":    func(ctx context.Context, value string) error { return v.Put(ctx, 1, item("put", value)) },
		"update": func(ctx context.Context, value string) error { return updateValue(ctx, v, "update", value) },
	} {
		must(t, v.Put(t.Context(), 0, item(name, "empty")))
		must(t, write(t.Context(), "old"))
		ctx := inView(t, "totals/v1")
		must(t, write(ctx, "repeated"))
		if got, reported := read(name, "value"), handling.Of(ctx).SkippedUnowned.Load(); got != "old" || !reported {
			t.Errorf("%s: got %q, reported: %v; want the old value and a report", name, got, reported)
		}

		must(t, v.Put(ctx, 2, item(name, "next")))
		if got := read(name, "value"); got != "next" {
			t.Errorf("%s: got %q after the next event", name, got)
		}
	}
}

func putIn(v dynamoview.Items, id, value string) types.TransactWriteItem {
	return types.TransactWriteItem{Put: &types.Put{TableName: &v.Table, Item: item(id, value)}}
}

func updateValue(ctx context.Context, v dynamoview.Items, id, value string) error {
	return v.Update(ctx, 1, keyOf(id), map[string]types.AttributeValue{"value": &types.AttributeValueMemberS{Value: value}})
}
