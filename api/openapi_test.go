package api_test

import (
	"context"
	"encoding/json"
	"math/big"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/openapicheck"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// zoo has a field of each kind that encoding/json writes in its own way.
type zoo struct {
	tally
	Tree   *zoo              `json:"tree,omitempty"`
	Leaves []*tally          `json:"leaves"`
	Named  map[string]tally  `json:"named"`
	Raw    json.RawMessage   `json:"raw"`
	Bytes  []byte            `json:"bytes"`
	At     *time.Time        `json:"at"`
	Took   time.Duration     `json:"took"`
	Addr   netip.Addr        `json:"addr"`
	Big    int64             `json:"big,string"`
	Any    any               `json:"any"`
	Other  struct{ X int }   `json:"other"`
	Pair   pair[int, string] `json:"pair"`
	Hidden string            `json:"-"`

	Take   `json:"take"`
	Move   `json:"-"`
	*Stock                // absent if it is nil
	ByNo   map[int]string `json:"byNo"`
	Serial int64          `json:"serial,string,omitempty"`
	Exact  json.Number    `json:"exact"`
	Huge   big.Int        `json:"huge"`
	Hash   [2]byte        `json:"hash"`
	Nested folders        `json:"nested"`
}

type pair[A, B any] struct {
	A A `json:"a"`
	B B `json:"b,omitempty"`
}

func TestDocumentDescribesEachKindOfValue(t *testing.T) {
	m := newMux(t)
	full := zoo{Tree: &zoo{}, Leaves: []*tally{nil, {2}}, Raw: json.RawMessage(`[1]`), Bytes: []byte("x"), At: &time.Time{}, Addr: netip.MustParseAddr("::1")}
	full.Stock, full.ByNo, full.Serial, full.Nested = &Stock{}, map[int]string{-1: "x"}, 7, folders{"a": nil}
	api.HandleFunc(m, "GET /full", func(context.Context, sharding.Router, string, struct{}) (zoo, error) { return full, nil })
	api.HandleFunc(m, "GET /empty", func(context.Context, sharding.Router, string, struct{}) (zoo, error) { return zoo{}, nil })
	api.HandleFunc(m, "GET /lists/{$}", func(context.Context, sharding.Router, string, struct{}) ([]pair[string, bool], error) {
		return nil, nil
	})
	checkAnswers(t, m)
	// The schemas change when the type is also a request.
	api.HandleFunc(m, "POST /zoo/{n}", same[zoo])
	checkAnswers(t, m)
}

func checkAnswers(t *testing.T, m *api.Mux) {
	t.Helper()
	doc := document(t, m)
	for _, path := range []string{"/full", "/empty", "/lists/"} {
		w := get(t, m, path)
		op, ok := doc.Find(http.MethodGet, &url.URL{Path: path})
		if !ok {
			t.Errorf("%s is not in the document", path)
			continue
		}
		if err := doc.Answer(op, w.Code, w.Header().Get("Content-Type"), w.Body.Bytes()); err != nil {
			t.Error(err)
		}
	}
}

func TestOpenAPIHasNoDuplicateFields(t *testing.T) {
	text, err := routes(t).Document()
	if err != nil {
		t.Fatal(err)
	}
	var doc struct {
		Paths map[string]map[string]struct {
			OperationID string
			Parameters  []struct{ Name, In string }
			RequestBody struct {
				Required bool
				Content  map[string]struct {
					Schema struct{ Properties map[string]any }
				}
			}
		}
	}
	if err := json.Unmarshal(text, &doc); err != nil {
		t.Fatal(err)
	}

	put := doc.Paths["/tallies/{id}/{unit}/{by}"]["put"]
	fields := put.RequestBody.Content["application/json"].Schema.Properties
	if len(put.Parameters) != 4 || fields["by"] != nil || fields["why"] == nil || put.RequestBody.Required {
		t.Errorf("got %+v, want by and unit in the path, and the rest in a body that may be left out", put)
	}
	if post := doc.Paths["/tallies/{id}"]["post"]; post.OperationID != "tally.add" || put.OperationID == post.OperationID || !post.RequestBody.Required {
		t.Errorf("got operations %q and %q, want two names, and a body for the first", post.OperationID, put.OperationID)
	}
}

// A request requires exactly the fields whose absence the server rejects, and generators get what they
// need: formats for numbers and no boolean schemas.
func TestDocumentOfRequests(t *testing.T) {
	type price struct {
		Amount float64         `json:"amount"`
		More   json.RawMessage `json:"more"`
	}
	m := quietMux(nodeWith(t, nil, inboxes))
	m.Caller = byToken
	api.HandleFunc(m, "POST /items", same[item])
	api.HandleFunc(m, "POST /notes", same[signedNote])
	api.HandleFunc(m.WithOptions(api.Options{Summary: "Get it"}), "GET /price", func(context.Context, sharding.Router, string, struct{}) (price, error) { return price{}, nil })
	api.Workflow(m, "/mails/{id}", workflow.New[struct{}, struct{}]("mail", nil))
	text, err := m.Document()
	if err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{
		`"itemInput":{"additionalProperties":false,"properties":{"pieces":{"format":"int64","maximum":99,"minimum":1,"type":["integer","null"]},` +
			`"sku":{"description":"The article.","pattern":"^[a-z]+$","type":"string"}},"required":["sku"],"type":"object"}`,
		`"signedNoteInput":{"additionalProperties":false,"properties":{"text":{"type":["string","null"]}},"type":"object"}`,
		`"price":{"properties":{"amount":{"format":"double","type":"number"},"more":{}},"required":["amount","more"],"type":"object"}`,
		`"summary":"Get it"`,
	} {
		if !strings.Contains(string(text), want) {
			t.Errorf("got no %s in %s", want, text)
		}
	}

	if strings.Contains(string(text), `"204"`) {
		t.Errorf("a workflow without a result responds with 200; got %s", text)
	}
}

func document(t *testing.T, m *api.Mux) *openapicheck.Document {
	t.Helper()
	doc, err := openapicheck.Parse(get(t, m, "/openapi.json").Body.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	return doc
}
