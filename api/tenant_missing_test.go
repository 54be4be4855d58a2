package api_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/testkit/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// A user without a tenant reaches no tenant's entity, even through a node that has never seen a tenant. Until the service
// has tenants, a slash in an ID means nothing.
func TestCallerWithoutTenant(t *testing.T) {
	slowtest.Skip(t)
	counters := sharding.NewType[int]("counter")
	var count sharding.Method[string, int]
	count = sharding.HandleContext(counters, "count", func(ctx context.Context, _ string, n *int, next string) (int, error) {
		if next != "" {
			return count.Ask(ctx, sharding.RouterOf(ctx), next, "")
		}
		*n++
		return *n, nil
	})

	routes := func(n *holdfast.Node) http.Handler {
		m := quietMux(n)
		m.Caller = byToken
		api.Handle(m, "POST /nested/{id}", count)
		api.HandleFunc(m, "POST /direct/{id}", func(ctx context.Context, r sharding.Router, _, to string) (int, error) {
			return count.Ask(ctx, r, api.CallerOf(ctx).Scope(to), "")
		})
		api.HandleFunc(m, "POST /admin/{id}", func(ctx context.Context, r sharding.Router, _, to string) (int, error) {
			return count.Ask(api.AnyTenant(ctx), r, to, "")
		})
		return m
	}

	for _, hasStore := range []bool{true, false} {
		configure := func(_ int, cfg *holdfast.Config) {
			if !hasStore {
				cfg.Journal, cfg.OpenJournal = nil, nil
			}
		}
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{counters}, Configure: configure}, func(c *holdfasttest.Cluster) {
			want := func(status, node int, caller, route, to string) {
				r := httptest.NewRequestWithContext(c.Context(), http.MethodPost, "/"+route+"/desk", strings.NewReader(fmt.Sprintf("%q", to)))
				r.Header.Set("Content-Type", "application/json")
				r.Header.Set("Authorization", "Bearer "+caller)
				w := httptest.NewRecorder()
				routes(c.Node(node)).ServeHTTP(w, r)
				if w.Code != status {
					c.Errorf("store: %t; %s via node %d, %s to %s: got %d %s, want %d", hasStore, caller, node, route, to, w.Code, w.Body, status)
				}
			}

			for node := range 3 {
				want(http.StatusOK, node, "nina", "direct", "nina/1")
			}
			want(http.StatusOK, 0, "gina@globex", "direct", "1")
			for range 2 {
				for node := range 3 {
					want(http.StatusInternalServerError, node, "nina", "direct", "globex/1")
					want(http.StatusForbidden, node, "nina", "nested", "globex/1")
					want(http.StatusOK, node, "nina", "nested", "shared")
					want(http.StatusOK, node, "nina", "admin", "globex/1")
				}
				c.Replace(0)
			}
		})
	}
}
