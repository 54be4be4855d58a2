//go:build compat

package compat

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// TestLongStepsInRollbackWithWaits updates a cluster of the latest release whose workflows wait for children, slots
// and retries. Once their histories have been compacted, it rolls the cluster back. Half of the workflows finish
// while both versions run, and the others after the rollback. Each must pay once.
func TestLongStepsInRollbackWithWaits(t *testing.T) {
	const workflows = 12
	before := serviceOf(t, latest(t).checkout(t), "waits")
	now := buildtest.Program(t, "internal/dev/compat/waits", "-tags=pressure")
	f, providers := newFleet(t, "--store="+database(t, "waits")), t.TempDir()
	f.own = serveFlags
	// await repeats a request for each workflow of a group until the response has the status and contains text.
	await := func(method, path, group string, status int, text string) {
		for i := range workflows {
			path, body := fmt.Sprint(path, group, i), ""
			if method == http.MethodPut {
				body = strconv.Quote(filepath.Join(providers, group))
			}
			waittest.Until(t, method+" "+path, func() bool {
				req, _ := http.NewRequestWithContext(t.Context(), method, f.nodes[0].service()+path, strings.NewReader(body)) // it is valid
				req.Header = http.Header{"Content-Type": {"application/json"}, "Prefer": {"wait=0"}}
				resp, err := f.client.Do(req)
				if err != nil {
					return false
				}
				defer resp.Body.Close() //nolint:errcheck // it was only read
				got, err := io.ReadAll(resp.Body)
				return err == nil && resp.StatusCode == status && strings.Contains(string(got), text)
			})
		}
	}
	replace := func(nodes int, program, why string) {
		for range nodes {
			f.start(program)
			f.stopFirst(why)
		}
	}
	finish := func(group string) {
		provider := filepath.Join(providers, group)
		if err := os.WriteFile(provider, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		await(http.MethodGet, "/orders/", group, http.StatusOK, group)
		if paid, err := os.ReadFile(provider); err != nil || strings.Count(string(paid), group) != workflows {
			t.Errorf("got the payments %q, %v, want %d", paid, err, workflows)
		}
	}
	for range fleetNodes {
		f.start(before)
	}

	await(http.MethodPut, "/orders/", "mixed", http.StatusAccepted, "")
	await(http.MethodPut, "/orders/", "old", http.StatusAccepted, "")
	replace(fleetNodes, now, "update")
	await(http.MethodGet, "/histories/", "old", http.StatusOK, "#compacted")
	await(http.MethodGet, "/histories/", "mixed", http.StatusOK, "#compacted")
	replace(1, before, "rollback")
	finish("mixed")
	replace(fleetNodes-1, before, "rollback")
	finish("old")
}
