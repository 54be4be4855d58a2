package api_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// tally is an entity that counts.
type tally struct {
	N int `json:"n"`
}

// change is a request with a field of each kind.
type change struct {
	By    int       `json:"by"`
	Why   []string  `json:"why,omitempty"`
	At    time.Time `json:"at,omitzero"`
	Unit  string    `json:"unit,omitempty"`
	Twice bool      `json:"twice,omitempty"`
}

var (
	errNone = sharding.Reject("none")
	errZero = sharding.Reject("zero")
)

func (t tally) apply(by int) tally { return tally{t.N + by} }
func (t tally) same() tally        { return t }
func (t tally) add(q change) ([]int, error) {
	switch {
	case q.By == 0:
		return nil, fmt.Errorf("%w: it must change something", errZero)
	case q.By == 13:
		return nil, errors.New("secret")
	case q.Twice:
		return []int{q.By, q.By}, nil
	}
	return []int{q.By}, nil
}

func (t tally) read(struct{}) (tally, error) {
	if t.N == 0 {
		return t, errNone
	}
	return t, nil
}

var (
	tallies = persistence.NewType("tally", tally.apply)
	add     = persistence.Handle(tallies, "add", tally.add, tally.same)
	words   = persistence.Handle(tallies, "words", func(_ tally, text string) ([]int, error) { return []int{len(text)}, nil }, tally.same)
	reset   = persistence.Handle(tallies, "reset", func(t tally, _ struct{}) ([]int, error) { return []int{-t.N}, nil }, func(tally) struct{} { return struct{}{} })
	read    = persistence.Query(tallies, "read", tally.read)
)

func startNode(tb testing.TB) *holdfast.Node {
	tb.Helper()
	return nodeWith(tb, nil, tallies, orders)
}

func newMux(tb testing.TB) *api.Mux {
	tb.Helper()
	return quietMux(startNode(tb))
}

func routes(tb testing.TB) *api.Mux {
	tb.Helper()
	m := newMux(tb)
	m.Status(http.StatusNotFound, errNone)
	api.Handle(m, "GET /tallies/{id}", read)
	api.Handle(m, "POST /tallies/{id}", add)
	api.Handle(m, "PUT /tallies/{id}/{unit}/{by}", add)
	api.Handle(m, "POST /tallies/{id}/words", words)
	api.Handle(m, "DELETE /tallies/{id}", reset)
	return m
}

// request is one, with what its answer must be.
type request struct {
	method, path, kind, body string
	status                   int
	want                     string
}

func (q request) send(t *testing.T, h http.Handler, header ...string) {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), q.method, q.path, strings.NewReader(q.body))
	if q.kind != "" {
		r.Header.Set("Content-Type", q.kind)
	}

	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	got := w.Body.String()
	if w.Code != q.status || !strings.Contains(got, q.want) || strings.Contains(got, "secret") {
		t.Errorf("%s %s %.100s: got %d %s, want %d with %s", q.method, q.path, q.body, w.Code, got, q.status, q.want)
	}
	if kind := w.Header().Get("Content-Type"); w.Code >= 400 && kind != "application/problem+json" {
		t.Errorf("%s %s: an error has content type %q", q.method, q.path, kind)
	}
}

const (
	asJSON = "application/json"
	asForm = "application/x-www-form-urlencoded"
)

func TestRequestsAreMadeOfPathQueryAndBody(t *testing.T) {
	m := routes(t)
	for _, q := range []request{
		{"GET", "/tallies/a", "", "", 404, `"code":"none"`},
		{"POST", "/tallies/a", asJSON, `{"by":3,"why":["x"]}`, 200, `{"n":3}`},
		{"POST", "/tallies/a", asForm, "by=2&why=x&why=y&at=2026-01-01T00:00:00Z&twice=on", 200, `{"n":7}`},
		{"PUT", "/tallies/a/cm/4", asJSON, `{"why":["z"]}`, 200, `{"n":11}`},
		{"PUT", "/tallies/a/cm/4", "", "", 200, `{"n":15}`},
		{"POST", "/tallies/a/words", asJSON, `"four"`, 200, `{"n":19}`},
		{"GET", "/tallies/a", "", "", 200, `{"n":19}`},
		{"HEAD", "/tallies/a", "", "", 200, ""},
		{"DELETE", "/tallies/a", "", "", 204, ""},
		{"GET", "/tallies/a", "", "", 404, `"code":"none"`},
	} {
		q.send(t, m)
	}
}

func TestKeyMakesRequestRunOnce(t *testing.T) {
	m := routes(t)
	for range 2 {
		request{"POST", "/tallies/keyed", asJSON, `{"by":1}`, 200, `{"n":1}`}.send(t, m, "Idempotency-Key", "k1")
	}
	request{"POST", "/tallies/keyed", asJSON, `{"by":2}`, 422, `"command-reused"`}.send(t, m, "Idempotency-Key", "k1")
	request{"POST", "/tallies/keyed", asJSON, `{"by":2}`, 200, `{"n":3}`}.send(t, m, "Idempotency-Key", "k2")
}

func TestErrorResponsesIdentifyCause(t *testing.T) {
	m := routes(t)
	for _, q := range []request{
		{"POST", "/tallies/b", asJSON, `{"by":0}`, 409, `"detail":"it must change something","code":"zero","retryable":false,"mayHaveRun":false`},
		{"POST", "/tallies/b", asJSON, `{"by":13}`, 500, `"mayHaveRun":true`},
		{"POST", "/tallies/b", asJSON, `{"bye":1}`, 422, `did you mean by?`},
		{"POST", "/nothing", asJSON, `{}`, 404, `"no-such-path"`},
		{"PATCH", "/tallies/b", asJSON, `{}`, 405, `not PATCH`},
	} {
		q.send(t, m)
	}
}

func TestOpenAPIDescribesRoutes(t *testing.T) {
	var got []string
	for _, op := range document(t, routes(t)).Operations() {
		got = append(got, op.String())
	}
	slices.Sort(got)
	want := "DELETE /tallies/{id} GET /tallies/{id} POST /tallies/{id} POST /tallies/{id}/words PUT /tallies/{id}/{unit}/{by}"
	if strings.Join(got, " ") != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func get(t *testing.T, h http.Handler, path string) *httptest.ResponseRecorder {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, http.NoBody))
	return w
}
