package statement

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/persistence/journal/dynamodb"
	"github.com/holdfast-go/holdfast/persistence/projection/dynamoview"
)

// Table keeps lines in the journal's own table in DynamoDB:
//
//	pk             sk
//	an account     0    the account's position in the view
//	               7    line 7, with its comment; "c" is the id of the transaction
//	no account     17   slice 17 has started in this table
//
// Each item stores the sequence number of its latest event, and ignores earlier events.
type Table struct {
	store  *dynamodb.Store
	client *dynamodb.Client
	items  dynamoview.Items
}

type item = map[string]types.AttributeValue

const (
	attrLine    = "line"
	attrComment = "comment" // absent if the line has never had a comment
)

// stored is the immutable part of a line, which is encoded as JSON.
type stored struct {
	Sequence uint64 `json:"sequence"`
	bank.Posted
	Time time.Time `json:"time"`
}

func newTable(store *dynamodb.Store) *Table {
	client := store.Client()
	return &Table{store: store, client: client, items: dynamoview.Items{Client: client, Table: store.Table()}}
}

func text(s string) types.AttributeValue { return &types.AttributeValueMemberS{Value: s} }

func number(n uint64) types.AttributeValue {
	return &types.AttributeValueMemberN{Value: strconv.FormatUint(n, 10)}
}

func key(account string, line uint64) item {
	return item{"pk": text(dynamodb.ViewKey(name, account)), "sk": number(line)}
}

// Lines implements bank.View.
func (v *Table) Lines(ctx context.Context, account string, after uint64, limit int) (lines []bank.Line, last uint64, err error) {
	// Read the position first, so that the lines are at least as recent as the position.
	last, err = v.lastSequence(ctx, account)
	if err != nil || last <= after {
		return nil, last, err
	}

	in := &sdk.QueryInput{
		TableName: &v.items.Table, ConsistentRead: aws.Bool(true),
		KeyConditionExpression:    aws.String("pk = :account AND sk > :after"),
		ExpressionAttributeValues: item{":account": key(account, 0)["pk"], ":after": number(after)},
	}
	for { // a response is limited to 1 MB
		in.Limit = aws.Int32(int32(limit - len(lines)))
		out, err := v.client.Query(ctx, in)
		if err != nil {
			return nil, 0, err
		}

		for _, i := range out.Items {
			l, err := decode(i)
			if err != nil {
				return nil, 0, err
			}
			lines = append(lines, l)
		}

		in.ExclusiveStartKey = out.LastEvaluatedKey
		if len(lines) == limit || len(in.ExclusiveStartKey) == 0 {
			return lines, last, nil
		}
	}
}

// Find implements bank.View.
func (v *Table) Find(ctx context.Context, account, id string) (bank.Line, uint64, error) {
	last, err := v.lastSequence(ctx, account)
	if err != nil || last == 0 {
		return bank.Line{}, 0, err
	}
	// The index contains only keys. Lines rarely share an ID, because the journal deduplicates commands.
	out, err := v.client.Query(ctx, &sdk.QueryInput{
		TableName: &v.items.Table, IndexName: aws.String("command"), ConsistentRead: aws.Bool(true),
		KeyConditionExpression:    aws.String("pk = :account AND c = :id"),
		ExpressionAttributeValues: item{":account": key(account, 0)["pk"], ":id": text(id)},
	})
	if err != nil {
		return bank.Line{}, 0, err
	}

	latest := uint64(0)
	for _, i := range out.Items {
		n, err := uintAttribute(i, "sk")
		if err != nil {
			return bank.Line{}, 0, err
		}
		latest = max(latest, n)
	}

	if latest == 0 {
		return bank.Line{}, last, nil
	}
	found, err := v.get(ctx, account, latest)
	if err != nil {
		return bank.Line{}, 0, err
	}
	line, err := decode(found)
	return line, last, err
}

// lastSequence returns the sequence number of the account's latest event in the view.
func (v *Table) lastSequence(ctx context.Context, account string) (uint64, error) {
	i, err := v.get(ctx, account, 0)
	if err != nil || len(i) == 0 {
		return 0, err
	}
	return uintAttribute(i, dynamoview.DefaultSeen)
}

func (v *Table) get(ctx context.Context, account string, line uint64) (item, error) {
	out, err := v.client.GetItem(ctx, &sdk.GetItemInput{TableName: &v.items.Table, Key: key(account, line), ConsistentRead: aws.Bool(true)})
	if err != nil {
		return nil, err
	}
	return out.Item, nil
}

func uintAttribute(i item, attribute string) (uint64, error) {
	n, _ := i[attribute].(*types.AttributeValueMemberN)
	if n == nil {
		return 0, fmt.Errorf("statement: an item of the view has no number %q", attribute)
	}
	return strconv.ParseUint(n.Value, 10, 64)
}

func decode(i item) (bank.Line, error) {
	var s stored
	line, _ := i[attrLine].(*types.AttributeValueMemberS)
	if line == nil {
		return bank.Line{}, fmt.Errorf("statement: an item of the view has no line: %v", i["sk"])
	}
	if err := json.Unmarshal([]byte(line.Value), &s); err != nil {
		return bank.Line{}, fmt.Errorf("statement: a line of the view: %w", err)
	}
	l := bank.Line{Sequence: s.Sequence, Posted: s.Posted, Time: s.Time}
	if comment, ok := i[attrComment].(*types.AttributeValueMemberS); ok {
		l.Comment = comment.Value
	}
	return l, nil
}

// hasStartedSlice reports whether the projection has started a slice in this table.
func (v *Table) hasStartedSlice(ctx context.Context, slice int) (bool, error) {
	i, err := v.get(ctx, "", uint64(slice))
	return len(i) > 0, err
}

func (v *Table) startSlice(ctx context.Context, slice int) error {
	_, err := v.client.PutItem(ctx, &sdk.PutItemInput{TableName: &v.items.Table, Item: key("", uint64(slice))})
	return err
}

// Close closes the view's connections.
func (v *Table) Close() error { return v.store.Close() }
