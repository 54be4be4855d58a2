//go:build system

package holdfasttest_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// While other tenants overload the store, a tenant that needs little of it is still served, and the
// store remains in full use.
func TestQuietTenantDuringFlood(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for _, tt := range []struct {
		name          string
		nodes, noisy  int
		strict, keyed bool
		// capacity is the number of requests per second that the store can serve.
		capacity int64
	}{
		{"strict", 1, 1, true, false, 50},
		{"two nodes and noisy tenants", 2, 2, false, false, 50},
		{"idempotency keys", 1, 1, true, true, 20},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			counters, add := counterType("counter")
			strict := func(_ int, c *holdfast.Config) { c.StrictTenants = tt.strict }
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: tt.nodes, Configure: strict, Entities: []sharding.Entity{counters}}, func(c *holdfasttest.Cluster) {
				m := newMux(c.Node(0))
				m.Timeout, m.Logger = 2*time.Second, slog.New(slog.DiscardHandler)
				m.Caller = func(r *http.Request) (api.Caller, error) {
					return api.Caller{User: "anna", Tenant: r.Header.Get("Tenant")}, nil
				}
				api.Handle(m, "POST /counters/{id}", add)
				post := func(ctx context.Context, tenant string, id int) bool {
					r, w := httptest.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprint("/counters/", id), strings.NewReader("1")), httptest.NewRecorder()
					r.Header = http.Header{"Content-Type": {"application/json"}, "Tenant": {tenant}}
					if tt.keyed {
						r.Header.Set("Idempotency-Key", fmt.Sprint(id))
					}
					m.ServeHTTP(w, r)
					return w.Code == http.StatusOK
				}
				time.Sleep(20 * time.Second) // the shards are balanced by then
				c.Overload(100, time.Minute)
				var wg sync.WaitGroup
				var quiet, noisy atomic.Int64
				for i := range 5000 {
					tenant, served, measured := fmt.Sprint("noisy", i%tt.noisy), &noisy, i >= 3000
					if i%50 == 0 {
						tenant, served = "quiet", &quiet
					}
					wg.Go(func() {
						if post(c.Context(), tenant, i) && measured {
							served.Add(1)
						}
					})
					time.Sleep(5007 * time.Microsecond)
				}

				wg.Wait()
				if quiet.Load() < 36 || quiet.Load()+noisy.Load() < 8*tt.capacity {
					c.Errorf("got %d of 40 quiet and %d noisy requests served, want 36 quiet ones and %d in total", quiet.Load(), noisy.Load(), 8*tt.capacity)
				}
			})
		})
	}
}
