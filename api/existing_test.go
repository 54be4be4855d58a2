package api_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/sharding"
)

// booking is the request of an existing API.
type booking struct {
	Ref   string            `json:"ref" required:"true"`
	By    int               `json:"by" required:"true" maximum:"100"`
	Notes map[string]string `json:"notes,omitempty"`
}

func book(ctx context.Context, r sharding.Router, id string, q booking) (tally, error) {
	return add.Ask(ctx, r, id, change{By: q.By})
}

func TestFieldsFromQuery(t *testing.T) {
	m := newMux(t)
	api.HandleFunc(m.WithOptions(api.Options{Query: []string{"*"}}), "POST /all", same[booking])
	api.HandleFunc(m.WithOptions(api.Options{Query: []string{"ref"}}), "PUT /some", same[booking])
	for _, q := range []request{
		{"POST", "/all?ref=a&by=1", "", "", 200, `{"ref":"a","by":1}`},
		{"POST", "/all?ref=a&by=1", asForm, "", 200, `{"ref":"a","by":1}`},
		{"POST", "/all?ref=a&by=1", asJSON, `{"notes":{"x":"y"}}`, 200, `{"ref":"a","by":1,"notes":{"x":"y"}}`},
		{"POST", "/all?ref=a&by=101", "", "", 422, `"field":"by"`},
		{"POST", "/all?ref=a&by=1&by=2", "", "", 422, "given 2 times"},
		{"POST", "/all?by=1", "", "", 422, `"field":"ref"`},
		{"POST", "/all?ref=a&by=1&other=1", "", "", 422, `"field-unknown"`},
		{"POST", "/all?ref=a", asJSON, `{"BY":1}`, 422, "belongs in the query"},
		{"POST", "/all?ref=a", asForm, "by=1", 422, "belongs in the query"},
		{"PUT", "/some?ref=a", asJSON, `{"by":1}`, 200, `{"ref":"a","by":1}`},
		{"PUT", "/some?ref=a", asForm, "by=1", 200, `{"ref":"a","by":1}`},
		{"PUT", "/some?ref=a&by=1", asJSON, "{}", 422, "belongs in the body"},
	} {
		q.send(t, m)
	}
}

// A key from a field, a wildcard or another header follows the same rule as an Idempotency-Key.
func TestKeyFromRequest(t *testing.T) {
	n, long := startNode(t), strings.Repeat("ä", 200)
	for i, tt := range []struct {
		options          api.Options
		pattern          string
		path, kind, body string // KEY is replaced with the key
		header           string
	}{
		{options: api.Options{KeyField: "unit"}, kind: asJSON, body: `{"by":1,"Unit":"KEY"}`},
		{options: api.Options{KeyField: "unit"}, kind: asForm, body: "by=1&unit=KEY"},
		{options: api.Options{KeyField: "unit", Query: []string{"*"}}, path: "?by=1&unit=KEY"},
		{options: api.Options{KeyField: "unit"}, pattern: "/{unit}", path: "/KEY", kind: asJSON, body: `{"by":1}`},
		{options: api.Options{KeyHeader: "X-Request-Id"}, header: "X-Request-Id", kind: asJSON, body: `{"by":1}`},
	} {
		// older knows the key, but not the field "by".
		type older struct {
			Unit string `json:"unit"`
		}
		method, function, rolledBack := quietMux(n), quietMux(n), quietMux(n)
		method.Caller, function.Caller, rolledBack.Caller = byToken, byToken, byToken
		api.Handle(method.WithOptions(tt.options), "POST /{id}"+tt.pattern, add)
		api.HandleFunc(function.WithOptions(tt.options), "POST /{id}"+tt.pattern, add.Ask)
		api.HandleFunc(rolledBack.WithOptions(tt.options), "POST /{id}"+tt.pattern, same[older])
		send := func(m *api.Mux, who, key string, status int, want string) {
			t.Helper()
			fill := strings.NewReplacer("KEY", key).Replace
			header := as(who)
			if tt.header != "" {
				header = as(who, tt.header, key)
			}
			request{"POST", fmt.Sprint("/", i, fill(tt.path)), tt.kind, fill(tt.body), status, want}.send(t, m, header...)
		}

		sum := 0
		for j, key := range []string{"1", "ä", long + "1", long + "2"} {
			first, other := []*api.Mux{method, function}[j%2], []*api.Mux{function, method}[j%2]
			send(rolledBack, "anna", key, 422, `"mayHaveRun":false`)
			for _, who := range []string{"anna", "ben"} {
				sum++
				send(first, who, key, 200, fmt.Sprintf(`{"n":%d}`, sum))
				send(first, who, key, 200, fmt.Sprintf(`{"n":%d}`, sum))
				send(other, who, key, 409, repeated)
			}
			send(rolledBack, "anna", key, 422, `"mayHaveRun":true`)
		}
		request{"POST", "/no/such/route", "", "", 404, `"mayHaveRun":true`}.send(t, rolledBack)
	}
}

func TestKeyFieldPrecedesHeader(t *testing.T) {
	m := newMux(t)
	api.Handle(m.WithOptions(api.Options{KeyField: "unit"}), "POST /{id}", add)
	for _, key := range []string{"a", "b"} {
		request{"POST", "/x", asJSON, `{"by":1,"unit":"1"}`, 200, `{"n":1}`}.send(t, m, keyHeader, key)
		request{"POST", "/x", asJSON, `{"by":1}`, 200, `{"n":2}`}.send(t, m, keyHeader, "c")
	}
	request{"POST", "/x", asJSON, `{"by":2,"unit":"1"}`, 422, `"command-reused"`}.send(t, m)
}

func TestRequiredKeyMustNotBeEmpty(t *testing.T) {
	m := newMux(t)
	api.HandleFunc(m.WithOptions(api.Options{KeyField: "ref"}), "POST /body/{id}", book)
	api.HandleFunc(m.WithOptions(api.Options{KeyField: "ref", Query: []string{"*"}}), "POST /query/{id}", book)
	request{"POST", "/body/a", asJSON, `{"ref":"","by":1}`, 422, `"field":"ref"`}.send(t, m)
	request{"POST", "/query/a?ref=&by=1", "", "", 422, `"field":"ref"`}.send(t, m)
	request{"POST", "/query/a?ref=&by=1", "", "", 200, `{"n":1}`}.send(t, m, keyHeader, "k")
}

// A lost reply is retryable, because the request has a key.
func TestKeyFieldMakesErrorRetryable(t *testing.T) {
	m := newMux(t)
	lose := func(context.Context, sharding.Router, string, booking) (int, error) {
		return 0, sharding.Errorf(sharding.Lost, "no reply")
	}
	api.HandleFunc(m.WithOptions(api.Options{KeyField: "ref"}), "POST /book", lose)
	request{"POST", "/book", asJSON, `{"ref":"1","by":1}`, 502, `"retryable":true`}.send(t, m)
}

func TestChosenStatus(t *testing.T) {
	m := newMux(t)
	choose := func(ctx context.Context, _ sharding.Router, _ string, status int) (string, error) {
		api.SetStatus(ctx, status)
		return "reply", nil
	}
	api.HandleFunc(m.WithOptions(api.Options{Statuses: []int{202, 201, 204}}), "PUT /{status}", choose)
	api.Handle(m.WithOptions(api.Options{Statuses: []int{200}}), "DELETE /{id}", reset)
	for _, tt := range []struct{ method, path, want string }{
		{"PUT", "/0", `202 "reply"`}, {"PUT", "/201", `201 "reply"`}, {"PUT", "/204", "204 "}, {"DELETE", "/a", "200 "},
	} {
		for range 2 { // the second response is the recorded one
			w := record(t.Context(), m, tt.method, tt.path, "", keyHeader, tt.path)
			if got := fmt.Sprint(w.Code, " ", w.Body); got != tt.want {
				t.Errorf("%s %s: got %s, want %s", tt.method, tt.path, got, tt.want)
			}
		}
	}
	request{"PUT", "/200", "", "", 500, `"mayHaveRun":true`}.send(t, m)
}

func TestCustomErrorIsLogged(t *testing.T) {
	var log strings.Builder
	m := newMux(t)
	m.Logger = slog.New(slog.NewTextHandler(&log, nil))
	m.Error = func(w http.ResponseWriter, _ *http.Request, _ error, p httpapi.Problem) { httpapi.WriteProblem(w, p) }
	api.Handle(m, "POST /{id}", add)
	request{"POST", "/a", asJSON, `{"by":0}`, 409, ""}.send(t, m)
	request{"POST", "/a", asJSON, `{"by":13}`, 500, ""}.send(t, m)
	if got := log.String(); strings.Count(got, "request failed") != 1 || !strings.Contains(got, "secret") {
		t.Errorf("got the log %q, want the cause of status 500", got)
	}
}

func TestDocumentOfExistingAPI(t *testing.T) {
	m := newMux(t)
	api.HandleFunc(m.WithOptions(api.Options{Query: []string{"ref"}, KeyField: "ref", Statuses: []int{201, 204}}), "POST /some/{id}", book)
	api.Handle(m.WithOptions(api.Options{Query: []string{"*"}, KeyHeader: "X-Request-Id"}), "POST /all/{id}", add)
	custom := m.WithOptions(api.Options{})
	custom.Read = func(http.ResponseWriter, *http.Request, any) error { return nil }
	custom.Write = func(http.ResponseWriter, *http.Request, int, any) {}
	custom.Error = func(http.ResponseWriter, *http.Request, error, httpapi.Problem) {}
	api.Handle(custom, "POST /custom/{id}", add)

	type content map[string]struct {
		Schema struct{ Properties map[string]struct{} }
	}
	var doc struct {
		Paths map[string]map[string]struct {
			Parameters  []struct{ In, Name string }
			RequestBody struct{ Content content }
			Responses   map[string]struct{ Content content }
		}
	}
	if err := json.Unmarshal(get(t, m, "/openapi.json").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		"/some/{id}": "{[{path id} {query ref}] {map[application/json:{{map[by:{} notes:{}]}}]} " +
			"map[201:{map[application/json:{{map[]}}]} 204:{map[]} default:{map[]}]}",
		"/all/{id}": "{[{path id} {query at} {query by} {query twice} {query unit} {query why} {header X-Request-Id}] {map[]} " +
			"map[200:{map[application/json:{{map[]}}]} default:{map[]}]}",
		"/custom/{id}": "{[{path id} { }] {map[*/*:{{map[]}}]} map[2XX:{map[*/*:{{map[]}}]} default:{map[*/*:{{map[]}}]}]}",
	} {
		if got := fmt.Sprint(doc.Paths[path]["post"]); got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

func TestUnfitOptionsPanic(t *testing.T) {
	m := newMux(t)
	function := func(m *api.Mux) { api.HandleFunc(m, "POST /{id}", book) }
	for want, tt := range map[string]struct {
		options api.Options
		add     func(*api.Mux)
	}{
		`has no field "reff"`:   {api.Options{Query: []string{"reff"}}, function},
		"must be a single":      {api.Options{Query: []string{"notes"}}, function},
		"a wildcard or a field": {api.Options{KeyField: "reff"}, function},
		"a string or an":        {api.Options{KeyField: "notes"}, function},
		"not both":              {api.Options{KeyField: "id", KeyHeader: "X-Id"}, function},
		"200 to 299":            {api.Options{Statuses: []int{302}}, function},
		"can choose":            {api.Options{Statuses: []int{200, 201}}, func(m *api.Mux) { api.Handle(m, "POST /{id}", add) }},
		`no field "cart"`:       {api.Options{IDField: "cart"}, func(m *api.Mux) { api.Handle(m, "POST /", add) }},
		"IDField must be":       {api.Options{IDField: "twice"}, func(m *api.Mux) { api.Handle(m, "POST /", add) }},
		"must have {id}":        {api.Options{IDField: "unit"}, func(m *api.Mux) { api.Workflow(m, "/orders", orders) }},
		"apply only":            {api.Options{KeyField: "id"}, func(m *api.Mux) { api.Workflow(m, "/{id}", orders) }},
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("got the panic %s, want %s", got, want)
				}
			}()
			tt.add(m.WithOptions(tt.options))
		}()
	}
}
