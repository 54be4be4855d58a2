//go:build compat

package compat

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// TestLongStepsInUpdateAndRollback runs slow steps while a cluster on PostgreSQL is updated from the latest
// release, and again while it is rolled back. That release then loads histories with checkpoints and with the tokens of
// handed-over attempts. Steps may be repeated, but every workflow must finish, and each step must charge once.
// The step ecs runs it, because it takes more than a minute.
func TestLongStepsInUpdateAndRollback(t *testing.T) {
	const workflows, steps, seconds = 24, 3, 10
	before := serviceOf(t, latest(t).checkout(t), "replies")
	now := buildtest.Program(t, "internal/dev/compat/replies")
	f := newFleet(t, "--store="+database(t, "replies"))
	f.own = serveFlags
	var logs []string
	start := func(program string) {
		f.start(program)
		logs = append(logs, f.nodes[len(f.nodes)-1].log.Name())
	}
	logged := func(text string) (n int) {
		for _, name := range logs {
			log, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			n += strings.Count(string(log), text)
		}
		return n
	}
	send := func(method, path, body string) (int, string) {
		req, err := http.NewRequestWithContext(t.Context(), method, f.nodes[0].service()+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		req.Header = http.Header{"Content-Type": {"application/json"}, "Prefer": {"wait=0"}}
		resp, err := f.client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close() //nolint:errcheck // it was only read
		text, err := io.ReadAll(resp.Body)
		if err != nil || !slices.Contains([]int{http.StatusOK, http.StatusAccepted}, resp.StatusCode) {
			t.Fatalf("%s %s: got %d %s, %v", method, path, resp.StatusCode, text, err)
		}
		return resp.StatusCode, strings.TrimSpace(string(text))
	}
	for range fleetNodes {
		start(before)
	}

	for _, round := range []struct{ name, program string }{{"update", now}, {"rollback", before}} {
		for i := range workflows {
			send(http.MethodPut, fmt.Sprintf("/replies/%s-%d", round.name, i), fmt.Sprintf(`{"steps":%d,"seconds":%d}`, steps, seconds))
		}
		for range fleetNodes {
			start(round.program)
			f.stopFirst(round.name)
		}

		for i := range workflows {
			id, status, result := fmt.Sprintf("%s-%d", round.name, i), 0, ""
			waittest.Until(t, id+" to finish", func() bool {
				status, result = send(http.MethodGet, "/replies/"+id, "")
				return status == http.StatusOK
			})
			if _, charged := send(http.MethodPost, "/accounts/"+id, "0"); result != strconv.Itoa(steps) || charged != result {
				t.Errorf("%s: got the result %s and %s charges, want %d", id, result, charged, steps)
			}
		}
		t.Logf("%s: %d steps took %d attempts", round.name, workflows*steps, logged("attempt started: "+round.name))
	}

	if n := logged("workflow is blocked"); n > 0 {
		t.Errorf("%d workflows were blocked", n)
	}
	if logged("shutdown waits for steps") == 0 {
		t.Error("no node has handed over a step")
	}
}
