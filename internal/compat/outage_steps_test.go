//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// TestLongStepsInOutage stops PostgreSQL for 30 s, during which 30 one-minute steps finish. Each must run once.
// The test stops the server of pg_virtualenv, so it cannot run in parallel with others. The step ecs runs it.
func TestLongStepsInOutage(t *testing.T) {
	const workflows = 30
	program := buildtest.Program(t, "internal/compat/replies", "-tags=checkpoints")
	f := newFleet(t, "--store="+database(t, "outage"))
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
	control := func(action ...string) {
		args := append([]string{os.Getenv("PGVERSION"), "regress"}, action...)
		if out, err := exec.CommandContext(t.Context(), "pg_ctlcluster", args...).CombinedOutput(); err != nil { //nolint:gosec // the server of this test
			t.Fatalf("pg_ctlcluster %v: %v\n%s", args, err, out)
		}
	}
	for i := range workflows {
		waittest.Until(t, "a workflow to start", func() bool { return send(http.MethodPut, i) == http.StatusAccepted })
	}
	<-time.After(40 * time.Second)
	control("stop", "--mode=immediate")
	<-time.After(30 * time.Second)
	control("start")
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
