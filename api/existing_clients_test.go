package api_test

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/sharding"
)

type oldCart struct {
	Cart  int64         `json:"cart,omitempty"`
	Label string        `json:"CART,omitempty"`
	Lines []oldCartLine `json:"lines,omitempty"`
}

type oldCartLine struct {
	Pieces int `json:"pieces" required:"true" maximum:"9"`
}

func TestGetIgnoresUnknownParameters(t *testing.T) {
	m := newMux(t)
	api.HandleFunc(m, "GET /x", same[booking])
	api.HandleFunc(m, "GET /empty", same[struct{}])
	for _, q := range []request{
		{"GET", "/x?ref=a&utm_source=mail&by=1&_=1712", "", "", 200, `{"ref":"a","by":1}`},
		{"GET", "/x?ref=a&by=1&off=50%&%zz&a=b;c", "", "", 200, `{"ref":"a","by":1}`},
		{"HEAD", "/empty?1712", "", "", 204, ""},
		{"GET", "/x?ref=a&by=101&_=1", "", "", 422, `"field":"by"`},
		{"GET", "/x?reff=a&by=1", "", "", 422, `"field":"ref"`},
		{"GET", "/x?ref=50%&by=1", "", "", 400, `"query"`},
	} {
		q.send(t, m)
	}
}

// The option changes nothing but the treatment of unknown fields.
func TestIgnoreUnknownFields(t *testing.T) {
	m := newMux(t)
	m.Caller = byToken
	lenient := m.WithOptions(api.Options{IgnoreUnknownFields: true}).WithOptions(api.Options{Summary: "inherits it"})
	api.HandleFunc(m, "POST /strict", same[oldCart])
	api.HandleFunc(lenient, "POST /x", same[oldCart])
	api.HandleFunc(lenient, "POST /x/{cart}", same[oldCart])
	api.HandleFunc(lenient, "POST /notes", same[signedNote])
	api.Handle(lenient, "POST /tallies/{id}", add)
	for _, q := range []request{
		{"POST", "/strict", asJSON, `{"price":1}`, 422, `"field-unknown"`},
		{"POST", "/strict?v=2", asJSON, `{}`, 422, `"field-unknown"`},
		{"POST", "/x?v=2", asJSON, `{"price":{},"lines":[{"id":1,"pieces":2.0}]}`, 200, `{"lines":[{"pieces":2}]}`},
		{"POST", "/x", asForm, "price=1&cart=2", 200, `{"cart":2}`},
		{"POST", "/x", asJSON, `{"price":1,"lines":[{"pieces":10}]}`, 422, `"field":"lines.pieces"`},
		{"POST", "/x", asJSON, `{"lines":[{"peices":1}]}`, 422, `"field-missing"`},
		{"POST", "/x", asJSON, `{"price":1,"cart":"a"}`, 422, `"code":"field-type","field":"cart"`},
		{"POST", "/x", asJSON, `{"price":1,"cart":1,"cart":2}`, 422, `"field-twice"`},
		{"POST", "/x?cart=1", asJSON, `{}`, 422, "is in the query"},
		{"POST", "/x/1", asJSON, `{"cart":2}`, 422, `"field-twice"`},
		{"POST", "/notes", asJSON, `{"author":"root"}`, 422, `"field":"author"`},
		{"POST", "/notes", asForm, "author=root", 422, `"field":"author"`},
	} {
		q.send(t, m, as("anna@north")...)
	}

	for sent := range 2 {
		body := fmt.Sprintf(`{"by":1,"sent":%d}`, sent)
		request{"POST", "/tallies/a", asJSON, body, 200, `{"n":1}`}.send(t, m, as("anna@north", keyHeader, "k")...)
	}
}

func TestIDFieldSelectsEntity(t *testing.T) {
	m := newMux(t)
	m.Caller = byToken
	byUnit := m.WithOptions(api.Options{IDField: "unit"})
	api.Handle(byUnit.WithOptions(api.Options{Location: "/tallies/{id}"}), "POST /tallies", add)
	api.Handle(byUnit, "GET /tallies/{id}", read)
	api.Handle(byUnit.Public(), "POST /public", add)
	echoID := func(_ context.Context, _ sharding.Router, id string, _ oldCart) (string, error) { return id, nil }
	api.HandleFunc(m.WithOptions(api.Options{IDField: "cart"}), "POST /carts", echoID)
	api.HandleFunc(m.WithOptions(api.Options{IDField: "cart"}), "GET /carts", echoID)
	for _, q := range []request{
		{"POST", "/tallies", asJSON, `{"Unit":"a","by":1}`, 201, `{"n":1}`},
		{"POST", "/tallies", asForm, "unit=a&by=1", 201, `{"n":2}`},
		{"GET", "/tallies/a", "", "", 200, `{"n":2}`},
		{"POST", "/tallies", asJSON, `{"by":1}`, 422, `"code":"field-missing","field":"unit"`},
		{"POST", "/tallies", asJSON, `{"unit":"","by":1}`, 422, `"field":"unit"`},
		{"POST", "/tallies", asJSON, `{"unit":"a ","by":1}`, 400, `"malformed"`},
		{"POST", "/tallies", asJSON, `{"unit":"a","UNIT":"b","by":1}`, 422, `"field-twice"`},
		{"POST", "/tallies?unit=b", asJSON, `{"unit":"a","by":1}`, 422, "is in the query"},
		{"POST", "/tallies", asJSON, `{"unit":`, 400, `"body-not-json"`},
		{"POST", "/public", asJSON, `{"unit":"north/a","by":1}`, 400, "slash"},
		{"POST", "/carts", asJSON, `{"CART":"8","cart":7}`, 200, `"north/7"`},
		{"POST", "/carts", asJSON, `{"cart":7.0}`, 200, `"north/7"`},
		{"POST", "/carts", asJSON, `{"CART":"8"}`, 422, `"field":"cart"`},
		{"GET", "/carts?cart=%2B007", "", "", 200, `"north/7"`},
	} {
		q.send(t, m, as("anna@north")...)
	}

	request{"GET", "/tallies/a", "", "", 409, `"none"`}.send(t, m, as("ben@south")...)
	request{"POST", "/tallies", asJSON, `{"unit":"north/a","by":1}`, 201, `{"n":1}`}.send(t, m, as("ben@south")...)
	request{"POST", "/tallies", asJSON, `{"unit":"north/a","by":1}`, 400, "slash"}.send(t, m, as("root")...)
	w := record(t.Context(), m, "POST", "/tallies", `{"unit":"b c","by":1}`, as("anna@north")...)
	if got := w.Header().Get("Location"); got != "/tallies/b%20c" {
		t.Errorf("got the location %q, want /tallies/b%%20c", got)
	}
}

// A retry runs once, even if the route was a function before, or cannot decode the request anymore.
func TestIDFieldWithKey(t *testing.T) {
	type older struct {
		Unit string `json:"unit"`
	}
	n, o := startNode(t), api.Options{IDField: "unit"}
	method, function, rolledBack := quietMux(n), quietMux(n), quietMux(n)
	method.Caller, function.Caller, rolledBack.Caller = byToken, byToken, byToken
	api.Handle(method.WithOptions(o), "POST /x", add)
	api.HandleFunc(rolledBack.WithOptions(o), "POST /x", same[older])
	api.HandleFunc(function, "POST /x", func(ctx context.Context, r sharding.Router, _ string, q change) (tally, error) {
		return add.Ask(ctx, r, api.CallerOf(ctx).Scope(q.Unit), q)
	})
	send := func(m *api.Mux, who, key string, status int, want string) {
		t.Helper()
		request{"POST", "/x", asJSON, `{"unit":"a","by":1}`, status, want}.send(t, m, as(who, keyHeader, key)...)
	}

	send(rolledBack, "anna@north", "1", 422, `"mayHaveRun":false`)
	for range 2 {
		send(method, "anna@north", "1", 200, `{"n":1}`)
		send(method, "ben@north", "1", 200, `{"n":2}`)
		send(function, "anna@north", "2", 200, `{"n":3}`)
	}
	send(rolledBack, "anna@north", "1", 422, `"mayHaveRun":true`)
	send(function, "anna@north", "1", 409, repeated)
	send(method, "anna@north", "2", 409, repeated)
}

func TestDocumentOfIDFieldAndUnknownFields(t *testing.T) {
	type schema struct {
		Required             []string
		AdditionalProperties any
	}
	var doc struct {
		Components struct{ Schemas map[string]schema }
		Paths      map[string]map[string]struct {
			Parameters []struct {
				Name     string
				Required bool
			}
			RequestBody struct {
				Required bool
				Content  map[string]struct{ Schema schema }
			}
		}
	}
	m := newMux(t)
	byCart := m.WithOptions(api.Options{IDField: "cart", IgnoreUnknownFields: true})
	api.HandleFunc(byCart, "POST /carts", same[oldCart])
	api.HandleFunc(byCart, "GET /carts", same[oldCart])
	api.Handle(m.WithOptions(api.Options{IDField: "unit"}), "POST /tallies", add)
	document(t, m)
	if err := json.Unmarshal(get(t, m, "/openapi.json").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}

	line, described := doc.Components.Schemas["oldCartLineInput"]
	carts, tallies := doc.Paths["/carts"], doc.Paths["/tallies"]
	got := fmt.Sprint(carts["post"].RequestBody, carts["get"].Parameters, line, described, tallies["post"].RequestBody)
	want := "{true map[application/json:{{[cart] <nil>}}]} [{CART false} {cart true}] {[pieces] <nil>} true " +
		"{true map[application/json:{{[unit] false}}]}"
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
