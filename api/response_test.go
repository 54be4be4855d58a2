package api_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

type page struct {
	Text    string `json:"text"`
	Version int    `json:"version"`
}

func (p page) ETag() string { return fmt.Sprint("v ", p.Version) }

type edit struct {
	Text    string `json:"text" required:"true" maxLength:"200"`
	IfMatch string `json:"ifMatch,omitempty" header:"If-Match"`
}

var (
	errStale = sharding.Reject("stale")
	pages    = persistence.NewState[page]("page")
	readPage = persistence.Query(pages, "read", func(p page, _ struct{}) (page, error) { return p, nil })
	editPage = persistence.Update(pages, "edit", func(p page, e edit) (page, error) {
		if e.IfMatch != "" && e.IfMatch != p.ETag() {
			return p, errStale
		}
		return page{e.Text, p.Version + 1}, nil
	}, func(p page) page { return p })
)

func TestConditionalRequests(t *testing.T) {
	m := quietMux(nodeWith(t, nil, pages, notes))
	m.Status(http.StatusPreconditionFailed, errStale)
	api.Handle(m, "GET /pages/{id}", readPage)
	api.Handle(m, "PUT /pages/{id}", editPage)
	api.Handle(m, "PUT /notes/{id}", writeNote)
	tag := record(t.Context(), m, "PUT", "/pages/a", `{"text":"one"}`).Header().Get("ETag")
	for _, tt := range []struct {
		request
		header, value string
	}{
		{request{"GET", "/pages/a", "", "", 304, ""}, "If-None-Match", `"other", W/` + tag},
		{request{"PUT", "/pages/a", "", `{"text":"two"}`, 412, `"precondition-failed"`}, "If-Match", "W/" + tag},
		{request{"PUT", "/pages/a", "", `{"text":"two"}`, 200, `"version":2`}, "If-Match", tag},
		{request{"PUT", "/pages/a", "", `{"text":"lost"}`, 412, `"stale"`}, "If-Match", tag},
		{request{"GET", "/pages/a", "", "", 200, `"two"`}, "If-None-Match", tag},
		{request{"GET", "/pages/a", "", "", 412, ""}, "If-Match", tag},
		{request{"PUT", "/notes/a", "", `"x"`, 412, `"mayHaveRun":false`}, "If-Match", tag},
		{request{"PUT", "/notes/a", "", `"x"`, 412, `"mayHaveRun":false`}, "If-None-Match", "*"},
		{request{"PUT", "/notes/a", "", `"y"`, 200, `"y"`}, "If-Match", "*"},
	} {
		tt.send(t, m, tt.header, tt.value)
	}
}

func TestPreconditionBehindMiddleware(t *testing.T) {
	for _, tt := range []struct {
		name                 string
		with, outer, callers bool
		want                 int
	}{
		{name: "no middleware", want: 412},
		{name: "With", with: true, want: 412},
		{name: "around the Mux", outer: true, want: 412},
		{name: "with a Caller", with: true, outer: true, callers: true, want: 412},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m := quietMux(nil)
			routes, h := m, http.Handler(m)
			if tt.callers {
				m.Caller = byToken
			}
			if tt.with {
				routes = m.With(passes)
			}
			if tt.outer {
				h = http.StripPrefix("/v1", m)
			}

			api.HandleFunc(routes, "PUT /x", same[int])
			path := map[bool]string{false: "/x", true: "/v1/x"}[tt.outer]
			s := newSite(t, h, false)
			for header, value := range map[string]string{"If-Match": `"1"`, "If-None-Match": "*"} {
				if got, body := s.first("PUT", path, "1", as("ann@acme", header, value)...); got != tt.want {
					t.Errorf("%s: got %d %s, want %d", header, got, body, tt.want)
				}
			}
		})
	}
}

func TestUnencodableReplyIsLogged(t *testing.T) {
	m := newMux(t)
	var log bytes.Buffer
	m.Logger = slog.New(slog.NewTextHandler(&log, nil))
	infinite := func(context.Context, sharding.Router, string, struct{}) (float64, error) { return math.Inf(1), nil }
	api.HandleFunc(m, "GET /x", infinite)
	api.HandleFunc(m, "POST /x", infinite)
	request{"GET", "/x", "", "", 500, `"mayHaveRun":false`}.send(t, m)
	request{"POST", "/x", "", "", 500, `"mayHaveRun":true`}.send(t, m, keyHeader, "k")
	if got := strings.Count(log.String(), "+Inf"); got != 2 {
		t.Errorf("got the log %q, want both errors", log.String())
	}
}

func TestOverloadHasRetryAfter(t *testing.T) {
	m := newMux(t)
	custom := m.With(passes)
	custom.Error = func(w http.ResponseWriter, _ *http.Request, _ error, p httpapi.Problem) { w.WriteHeader(p.Status) }
	busy := func(ctx context.Context, r sharding.Router, id string, _ struct{}) (int, error) {
		if id == "halfway" {
			_, _ = add.Ask(ctx, r, id, change{By: 1})
		}
		return 0, fmt.Errorf("booking: %w", &sharding.Error{Code: sharding.Overloaded})
	}
	api.HandleFunc(m, "POST /default/{id}", busy)
	api.HandleFunc(custom, "POST /custom/{id}", busy)
	for path, want := range map[string]int{"/default/a": 429, "/custom/a": 429, "/default/halfway": 502} {
		if w := record(t.Context(), m, "POST", path, ""); w.Code != want || w.Header().Get("Retry-After") != "1" {
			t.Errorf("%s: got %d with %v, want %d with Retry-After", path, w.Code, w.Header(), want)
		}
	}
}
