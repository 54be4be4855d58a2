package dynamodb

import (
	"context"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
)

// viewPrefix starts every ViewKey.
const viewPrefix = "%view/"

// ViewKey returns a partition key ("pk") under which a view can store an entity's data in
// the journal's table. The store never uses such keys, and skips them when listing streams.
//
// Pass the projection's Name as the view argument. Copying the journal leaves out the
// view's items, so the view must then be rebuilt. The copy tool reads the name from the key
// to identify the affected projection.
//
// Each item's sort key ("sk") must be a natural number. An item must not have the attribute
// "o", which the journal reserves. If an item has a string attribute "c", the view can find
// the item through the local index "command".
func ViewKey(view, entity string) string { return viewPrefix + escapeType(view) + "/" + entity }

// Client lets a view send its own requests to DynamoDB, using the store's endpoint and
// limits. The Client retries a request while DynamoDB is unreachable or throttling, so a
// request may run twice. Package dynamoview tolerates repeated requests.
type Client struct{ s *Store }

// Client returns a client for the store's service. It can be used until the store is closed.
func (s *Store) Client() *Client { return &Client{s} }

// Table is the name of the journal's table.
func (s *Store) Table() string { return s.cfg.Table }

// request sends a request of a view. The error wraps that of the SDK. It also wraps journal.ErrUnavailable,
// even if the write may have run, unless a condition did not hold.
func request[I, O any](ctx context.Context, c *Client, action string, in I, send func(context.Context, I, ...func(*sdk.Options)) (O, error), o []func(*sdk.Options)) (O, error) {
	leave, err := c.s.enter(ctx)
	if err != nil {
		var none O
		return none, err
	}
	defer leave()
	out, f := call(ctx, c.s, action, in, func(ctx context.Context, in I, _ ...func(*sdk.Options)) (O, error) { return send(ctx, in, o...) })
	switch {
	case f == nil:
		return out, nil
	case f.condition:
		return out, f.err
	}
	return out, f.readError()
}

// GetItem reads one item.
func (c *Client) GetItem(ctx context.Context, in *sdk.GetItemInput, o ...func(*sdk.Options)) (*sdk.GetItemOutput, error) {
	return request(ctx, c, "GetItem", in, c.s.client().GetItem, o)
}

// Query reads items of one partition key.
func (c *Client) Query(ctx context.Context, in *sdk.QueryInput, o ...func(*sdk.Options)) (*sdk.QueryOutput, error) {
	return request(ctx, c, "Query", in, c.s.client().Query, o)
}

// PutItem writes a whole item.
func (c *Client) PutItem(ctx context.Context, in *sdk.PutItemInput, o ...func(*sdk.Options)) (*sdk.PutItemOutput, error) {
	return request(ctx, c, "PutItem", in, c.s.client().PutItem, o)
}

// UpdateItem changes attributes of an item.
func (c *Client) UpdateItem(ctx context.Context, in *sdk.UpdateItemInput, o ...func(*sdk.Options)) (*sdk.UpdateItemOutput, error) {
	return request(ctx, c, "UpdateItem", in, c.s.client().UpdateItem, o)
}

// TransactWriteItems writes all items or none. It does not retry after a conflict with another transaction.
func (c *Client) TransactWriteItems(ctx context.Context, in *sdk.TransactWriteItemsInput, o ...func(*sdk.Options)) (*sdk.TransactWriteItemsOutput, error) {
	return request(ctx, c, "TransactWriteItems", in, c.s.client().TransactWriteItems, o)
}
