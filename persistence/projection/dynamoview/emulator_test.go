//go:build dynamodb

package dynamoview_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/persistence/projection/dynamoview"
)

// createTable returns a view in a new table, and a function that reads an attribute of an item.
func createTable(t *testing.T) (dynamoview.Items, func(id, attribute string) string) {
	t.Helper()
	endpoint := os.Getenv("HOLDFAST_DYNAMODB_ENDPOINT")
	if endpoint == "" {
		t.Fatal("HOLDFAST_DYNAMODB_ENDPOINT is not set: '.ci/run stores' starts emulators")
	}
	client := sdk.NewFromConfig(aws.Config{
		Region: "eu-central-1", BaseEndpoint: &endpoint, Credentials: credentials.NewStaticCredentialsProvider("emulator", "emulator", ""),
	})
	name := aws.String(fmt.Sprintf("view-%d", time.Now().UnixNano()))
	if _, err := client.CreateTable(t.Context(), &sdk.CreateTableInput{
		TableName: name, BillingMode: types.BillingModePayPerRequest,
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("id"), AttributeType: types.ScalarAttributeTypeS}},
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("id"), KeyType: types.KeyTypeHash}},
	}); err != nil {
		t.Fatal(err)
	}

	if err := sdk.NewTableExistsWaiter(client).Wait(t.Context(), &sdk.DescribeTableInput{TableName: name}, time.Minute); err != nil {
		t.Fatal(err)
	}
	read := func(id, attribute string) string {
		out, err := client.GetItem(t.Context(), &sdk.GetItemInput{
			TableName: name, ConsistentRead: aws.Bool(true), Key: map[string]types.AttributeValue{"id": &types.AttributeValueMemberS{Value: id}},
		})
		if err != nil {
			t.Fatal(err)
		}
		return text(out.Item[attribute])
	}
	return dynamoview.Items{Client: client, Table: *name, Key: "id"}, read
}

func TestItemsOnTheServiceHaveEachEffectOnce(t *testing.T) {
	v, read := createTable(t)
	for seq, value := range []string{"first", "second"} {
		for range 2 {
			if err := v.Put(t.Context(), uint64(seq+1), item("alice", value)); err != nil {
				t.Fatal(err)
			}
		}
	}

	if err := v.Put(t.Context(), 1, item("alice", "late")); err != nil {
		t.Fatal(err)
	}
	if got := read("alice", "value"); got != "second" {
		t.Errorf("got %q, want the last event's", got)
	}

	for _, note := range []struct {
		seq      uint64
		id, text string
	}{{4, "alice", "new"}, {3, "alice", "late"}, {4, "alice", "again"}, {5, "nobody", "new"}} {
		key := map[string]types.AttributeValue{"id": &types.AttributeValueMemberS{Value: note.id}}
		if err := v.Update(t.Context(), note.seq, key, map[string]types.AttributeValue{"note": &types.AttributeValueMemberS{Value: note.text}}); err != nil {
			t.Fatal(err)
		}
	}

	if got, made := read("alice", "note"), read("nobody", "note"); got != "new" || made != "" || read("alice", "value") != "second" {
		t.Errorf("got the notes %q and %q, want the latest, and none on an item that is not there", got, made)
	}
	add := types.TransactWriteItem{Update: &types.Update{
		TableName: &v.Table, Key: map[string]types.AttributeValue{"id": &types.AttributeValueMemberS{Value: "sum"}},
		UpdateExpression: aws.String("ADD amount :n"), ExpressionAttributeValues: map[string]types.AttributeValue{":n": &types.AttributeValueMemberN{Value: "5"}},
	}}
	for _, event := range []struct {
		entity string
		seq    uint64
	}{{"alice", 1}, {"alice", 1}, {"alice", 2}, {"bob", 1}, {"bob", 1}} {
		if err := v.Once(t.Context(), event.entity, event.seq, add); err != nil {
			t.Fatal(err)
		}
	}

	if got := read("sum", "amount"); got != "15" {
		t.Errorf("got a total of %s, want 15: three events, five deliveries", got)
	}
}
