package api_test

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/api"
)

func TestWriteWithFalsePrecondition(t *testing.T) {
	m := quietMux(nodeWith(t, nil, pages, notes, loans))
	api.Handle(m, "PUT /pages/{id}", editPage)
	api.Handle(m, "PUT /notes/{id}", writeNote)
	api.Workflow(m, "/loans/{id}", loans)
	for _, tt := range []struct {
		request
		header, value string
	}{
		{request{"PUT", "/pages/a", "", `{"text":"one"}`, 200, `"version":1`}, "If-Match", "*"},
		{request{"PUT", "/pages/a", "", `{"text":"two"}`, 412, `"mayHaveRun":false`}, "If-None-Match", `"1"`},
		{request{"PUT", "/pages/a", "", `{"text":"two"}`, 412, `"mayHaveRun":false`}, "If-None-Match", `"0", W/"1"`},
		// A note has no tag that could match.
		{request{"PUT", "/notes/a", "", `"x"`, 200, `"x"`}, "If-None-Match", `"1"`},
		{request{"PUT", "/loans/1", "", "", 412, `"mayHaveRun":false`}, "If-Match", "*"},
		{request{"GET", "/loans/1", "", "", 404, ""}, "If-Match", ""},
		{request{"PUT", "/loans/1", "", "", 202, ""}, "If-None-Match", "*"},
		{request{"PUT", "/loans/1", "", "", 202, ""}, "If-Match", "*"},
	} {
		tt.send(t, m, tt.header, tt.value, "Prefer", "wait=0")
	}
}

func TestHazardsAreLoggedAtStartup(t *testing.T) {
	const ignored, exposed = "ignores If-Match", "bypasses Mux.Write"
	write := func(http.ResponseWriter, *http.Request, int, any) {}
	for _, tt := range []struct {
		name, want string
		add        func(m *api.Mux)
	}{
		{"middleware", ignored, func(m *api.Mux) {
			api.HandleFunc(m.With(passes), "PUT /affected", same[int])
			api.Handle(m, "GET /pages/{id}", readPage)
		}},
		{"middleware without entity tags", "", func(m *api.Mux) { api.Handle(m.With(passes), "PUT /notes/{id}", writeNote) }},
		{"middleware and a field for If-Match", "", func(m *api.Mux) { api.Handle(m.With(passes), "PUT /pages/{id}", editPage) }},
		{"middleware and Caller", "", func(m *api.Mux) {
			m.Caller = byToken
			api.HandleFunc(m.With(passes), "PUT /x", same[page])
		}},
		{"Write", exposed, func(m *api.Mux) {
			m.Write = write
			api.Handle(m, "GET /affected/{id}", readPage)
			api.Handle(m, "PUT /pages/{id}", editPage)
		}},
		{"Write that hides nothing", "", func(m *api.Mux) {
			m.Write = write
			api.Handle(m.WithOptions(api.Options{WriteHidesNothing: true}), "GET /pages/{id}", readPage)
		}},
		{"Write and NoStream", "", func(m *api.Mux) {
			m.Write = write
			api.Handle(m.WithOptions(api.Options{NoStream: true}), "GET /pages/{id}", readPage)
		}},
	} {
		var log strings.Builder
		m := api.New(nil)
		m.Logger = slog.New(slog.NewTextHandler(&log, nil))
		tt.add(m)
		got := log.String()
		if (tt.want == "" && got != "") || (tt.want != "" && (strings.Count(got, "\n") != 1 || !strings.Contains(got, tt.want) || !strings.Contains(got, "/affected"))) {
			t.Errorf("%s: got the log %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestConditionBehindOuterRouterIsLogged(t *testing.T) {
	var log strings.Builder
	m := api.New(nil)
	m.Logger = slog.New(slog.NewTextHandler(&log, nil))
	api.HandleFunc(m, "PUT /x", same[int])
	s := newSite(t, http.StripPrefix("/v1", m), false)
	for want, tag := range []string{"", `"1"`} {
		s.first("PUT", "/v1/x", "1", "If-Match", tag)
		s.first("PUT", "/v1/x", "1", "If-Match", tag)
		if got := strings.Count(log.String(), "ignores If-Match"); got != want {
			t.Errorf("If-Match %q: got %d warnings, want %d", tag, got, want)
		}
	}
}
