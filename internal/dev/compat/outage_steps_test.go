//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// TestLongStepsInOutage stops PostgreSQL for 30 s, during which 30 one-minute steps finish. Each must run once.
// The step ecs runs it.
func TestLongStepsInOutage(t *testing.T) {
	const workflows = 30
	program := buildtest.Program(t, "internal/dev/compat/replies")
	server, err := pgtest.Start()
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = server.Remove() })
	f := newFleet(t, "--store=postgres://holdfast@"+server.Addr()+"/postgres?sslmode=disable")
	f.own = serveFlags
	for range fleetNodes {
		f.start(program)
	}

	send := func(method string, i int) int {
		req, err := http.NewRequestWithContext(t.Context(), method, fmt.Sprint(f.nodes[0].service(), "/replies/", i), strings.NewReader(`{"steps":1,"seconds":60,"free":true}`))
		if err != nil {
			t.Fatal(err)
		}
		req.Header = http.Header{"Content-Type": {"application/json"}, "Prefer": {"wait=0"}}
		resp, err := f.client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close() //nolint:errcheck // only the status matters
		return resp.StatusCode
	}
	for i := range workflows {
		waittest.Until(t, "a workflow to start", func() bool { return send(http.MethodPut, i) == http.StatusAccepted })
	}

	time.Sleep(40 * time.Second)
	if err := server.Stop("immediate"); err != nil {
		t.Fatal(err)
	}
	time.Sleep(30 * time.Second)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}

	for i := range workflows {
		waittest.Until(t, "a workflow to finish", func() bool { return send(http.MethodGet, i) == http.StatusOK })
	}
	attempts := 0
	for _, n := range f.nodes {
		log, err := os.ReadFile(n.log.Name())
		if err != nil {
			t.Fatal(err)
		}
		attempts += strings.Count(string(log), "attempt started")
	}

	if attempts != workflows {
		t.Errorf("got %d attempts, want %d", attempts, workflows)
	}
}
