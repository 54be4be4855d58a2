package api_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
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
		cfg := holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{counters}, Configure: configure}
		holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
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

// statusFor sends a request whose body is 1, and returns its status. It closes a stream after half a second.
func statusFor(c *holdfasttest.Cluster, h http.Handler, caller, method, path, accept string) int {
	ctx, cancel := context.WithTimeout(c.Context(), 500*time.Millisecond)
	defer cancel()

	r := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader("1"))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer "+caller)
	r.Header.Set("Accept", accept)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if ctx.Err() != nil && accept != "text/event-stream" {
		return http.StatusGatewayTimeout
	}
	return w.Code
}

// Mux.ID may return an ID with a slash. A user without a tenant must not be able to follow a tenant's data that way.
func TestStreamsOfCallerWithoutTenant(t *testing.T) {
	sums := persistence.NewType("sum", func(sum, n int) int { return sum + n })
	add := persistence.Handle(sums, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
	jobs := workflow.New("job", func(_ context.Context, _ *workflow.Run, n int) (int, error) { return n, nil })

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{sums, jobs}}, func(c *holdfasttest.Cluster) {
		m := quietMux(c.Node(0))
		m.Caller = byToken
		m.ID = func(r *http.Request) (string, error) { return r.PathValue("id"), nil }
		api.Handle(m, "POST /sums/{id}", add)
		events := api.Events(sums, func(sum int) any { return sum }, func(e persistence.Recorded[int]) any { return e.Event })
		api.Follow(m, "GET /sums/{id}", events)
		api.Workflow(m, "/jobs/{id}", jobs)
		api.HandleFunc(m, "POST /admin/{id}", func(ctx context.Context, r sharding.Router, id string, n int) (int, error) {
			return add.Ask(api.AnyTenant(ctx), r, id, n)
		})

		const plain, stream = "application/json", "text/event-stream"
		for _, test := range []struct {
			caller, method, path, accept string
			want                         int
		}{
			{"nina", http.MethodGet, "/sums/hall%2F1", stream, http.StatusOK}, // the service has no tenants yet
			{"gina@globex", http.MethodPost, "/sums/1", plain, http.StatusOK},
			{"gina@globex", http.MethodPut, "/jobs/1", plain, http.StatusOK},
			{"gina@globex", http.MethodGet, "/sums/hall%2F1", stream, http.StatusOK},
			{"nina", http.MethodGet, "/sums/globex%2F1", stream, http.StatusForbidden},
			{"nina", http.MethodGet, "/jobs/globex%2F1", stream, http.StatusForbidden},
			{"nina", http.MethodPost, "/sums/globex%2F1", plain, http.StatusForbidden},
			{"nina", http.MethodGet, "/sums/shared", stream, http.StatusOK},
			{"nina", http.MethodPost, "/admin/globex%2F1", plain, http.StatusOK},
		} {
			if got := statusFor(c, m, test.caller, test.method, test.path, test.accept); got != test.want {
				c.Errorf("%+v: got status %d", test, got)
			}
		}
	})
}

// A Mux without Caller has no tenants itself, but another Mux of the cluster may serve them.
func TestSlashOnMuxWithoutCaller(t *testing.T) {
	sums := persistence.NewType("sum", func(sum, n int) int { return sum + n })
	add := persistence.Handle(sums, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{sums}}, func(c *holdfasttest.Cluster) {
		tenants, named, public := quietMux(c.Node(0)), api.New(c.Node(0)), api.New(c.Node(0)).Public()
		tenants.Caller = byToken
		named.User = api.BearerToken
		for _, m := range []*api.Mux{tenants, named, public} {
			api.Handle(m, "POST /sums/{id}", add)
		}

		want := func(status int, m *api.Mux, caller, path string) {
			if got := statusFor(c, m, caller, http.MethodPost, path, "application/json"); got != status {
				c.Errorf("%s to %s: got status %d, want %d", caller, path, got, status)
			}
		}
		want(http.StatusOK, named, "nina", "/sums/hall%2F1")
		want(http.StatusOK, public, "anyone", "/sums/hall%2F1")
		want(http.StatusOK, tenants, "gina@globex", "/sums/1")
		want(http.StatusBadRequest, named, "nina", "/sums/globex%2F1")
		want(http.StatusBadRequest, public, "anyone", "/sums/globex%2F1")
		want(http.StatusOK, named, "nina", "/sums/shared")
	})
}

// Only the first tenant of a cluster waits for all members. The first request of any other caller on a node does not.
func TestFirstRequestWithPausedMember(t *testing.T) {
	for _, caller := range []string{"nina", "gina@globex"} {
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1}, func(c *holdfasttest.Cluster) {
			send := func(node int) {
				m := quietMux(c.Node(node))
				m.Caller = byToken
				api.HandleFunc(m, "POST /echo/{id}", same[int])
				if got := statusFor(c, m, caller, http.MethodPost, "/echo/1", "application/json"); got != http.StatusOK {
					c.Errorf("%s via node %d: got status %d, want 200", caller, node, got)
				}
			}

			send(0)
			time.Sleep(5 * time.Second)
			c.Pause(2, 3*time.Second)
			send(1)
		})
	}
}

// A user without a tenant stores no record of tenants, so an in-memory entity serves that user while the store is unavailable.
func TestCallerWithoutTenantInOutage(t *testing.T) {
	counters := sharding.NewType[int]("counter")
	add := sharding.HandleContext(counters, "add", func(_ context.Context, _ string, sum *int, n int) (int, error) {
		*sum += n
		return *sum, nil
	})

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{counters}}, func(c *holdfasttest.Cluster) {
		m := quietMux(c.Node(0))
		m.Caller = byToken
		api.Handle(m, "POST /counters/{id}", add)
		for i, caller := range append([]string{"gina@globex"}, slices.Repeat([]string{"nina"}, 20)...) {
			if got := statusFor(c, m, caller, http.MethodPost, fmt.Sprint("/counters/", i), "application/json"); got != http.StatusOK {
				c.Fatalf("request %d: got status %d, want 200", i, got)
			}
			if i == 0 {
				c.StoreDown(10 * time.Second)
			}
		}
	})
}
