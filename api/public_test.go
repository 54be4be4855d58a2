package api_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

func panicOf(f func()) (p any) {
	defer func() { p = recover() }()
	f()
	return nil
}

func TestWriteRouteRequiresCallers(t *testing.T) {
	receive := func(context.Context, sharding.Router, string, struct{}, int) (*int, error) { return new(int), nil }
	for route, addTo := range map[string]func(*api.Mux){
		"POST /method/{id}": func(m *api.Mux) { api.Handle(m, "POST /method/{id}", add) },
		"PUT /function":     func(m *api.Mux) { api.HandleFunc(m, "PUT /function", same[int]) },
		"PUT /loans/{id}":   func(m *api.Mux) { api.Workflow(m, "/loans/{id}", loans) },
		"POST /hook/{id}":   func(m *api.Mux) { api.Webhook(m, "POST /hook/{id}", loans, payment) },
		"GET /socket/{id}": func(m *api.Mux) {
			api.Socket(m, "GET /socket/{id}", api.SocketConfig[struct{}, int, int]{Receive: receive})
		},
	} {
		got := fmt.Sprint(panicOf(func() { addTo(api.New(nil).With(needsToken)) }))
		for _, want := range []string{route, "Mux.Caller", "Public()"} {
			if !strings.Contains(got, want) {
				t.Errorf("got the panic %q, want one with %q", got, want)
			}
		}

		withCaller, withUser := api.New(nil), api.New(nil)
		withCaller.Caller, withUser.User = byToken, api.BearerToken
		for _, m := range []*api.Mux{withCaller, withUser, api.New(nil).Public(), api.New(nil).Signed(secret)} {
			addTo(m.With(needsToken))
		}
	}

	// These routes cannot send commands, or are the program's own.
	m := api.New(nil)
	api.Handle(m, "GET /{id}", read)
	api.Handle(m, "POST /{id}", read)
	api.HandleFunc(m, "GET /function/{id}", read.Ask)
	m.Handle("PUT /{id}", http.NotFoundHandler())
}

func TestStartReportsRouteWithoutCallers(t *testing.T) {
	_, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "api", Entities: []sharding.Entity{tallies}, Journal: memory.New(), Logger: slog.New(slog.DiscardHandler),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
		HTTP: &holdfast.HTTP{Addr: "127.0.0.1:0", Handler: func(n *holdfast.Node) http.Handler {
			m := api.New(n)
			api.Handle(m, "POST /{id}", add)
			return m
		}},
	})
	failed, ok := errors.AsType[*holdfast.StartError](err)
	if !ok || failed.Step != "configuration" || !strings.Contains(err.Error(), "POST /{id}") {
		t.Errorf("got %v, want an error in the configuration that identifies the route", err)
	}
}

// A service without tenants has the same IDs and the same document whether it serves the result of New or of Public.
func TestPublicServiceIsLikeRoot(t *testing.T) {
	n := startNode(t)
	root, public := api.New(n), api.New(n).Public()
	root.User = func(*http.Request) string { return "" }
	var documents []string
	for i, m := range []*api.Mux{root, public} {
		m.Title, m.Security = "Tallies", api.Security{Scheme: "Bearer"}
		api.Handle(m, "POST /tallies/{id...}", add)
		request{"POST", "/tallies/north/a", asJSON, `{"by":1}`, 200, fmt.Sprintf(`{"n":%d}`, i+1)}.send(t, m)
		documents = append(documents, record(t.Context(), m, "GET", "/openapi.json", "").Body.String())
	}
	if documents[0] != documents[1] || !strings.Contains(documents[1], `"title":"Tallies"`) {
		t.Errorf("got the document %s, want %s", documents[1], documents[0])
	}
}

// A public route does not reach a tenant's entity, even if only another node has routes with callers.
func TestPublicServiceRejectsIDOfTenant(t *testing.T) {
	holdfasttest.Run(t, holdfasttest.Config{Nodes: 2, Runs: 1, Entities: []sharding.Entity{tallies}}, func(c *holdfasttest.Cluster) {
		tenants := quietMux(c.Node(0))
		tenants.Caller = byToken
		api.HandleFunc(tenants, "POST /{id}", same[int])
		public := quietMux(c.Node(1))
		api.Handle(public, "POST /{id}", add)

		request{"POST", "/acme%2Fa", asJSON, `{"by":1}`, 200, ""}.send(t, public)
		request{"POST", "/a", asJSON, "1", 200, ""}.send(t, tenants, as("anna@acme")...)
		request{"POST", "/acme%2Fa", asJSON, `{"by":1}`, 400, "slash"}.send(t, public)
	})
}
