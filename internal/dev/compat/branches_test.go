//go:build compat

package compat

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// TestBranchesRunSideBySide updates a cluster of the latest release whose branches wait for each other, and rolls it back.
// Each version starts workflows, and these make payments in every phase. Each payee must be paid once.
func TestBranchesRunSideBySide(t *testing.T) {
	const perKind, payees = 4, 12
	before := serviceOf(t, latest(t).checkout(t), "branches")
	now := buildtest.Program(t, "internal/dev/compat/branches", "-tags=await")
	store, bank := database(t, "branches"), t.TempDir()
	f := newFleet(t, "--store="+store)
	f.own = serveFlags

	// await repeats a request until the response has the status and contains text.
	await := func(method, workflow, body string, status int, text string) {
		waittest.Until(t, method+" "+workflow, func() bool {
			req, _ := http.NewRequestWithContext(t.Context(), method, f.nodes[0].service()+workflow, strings.NewReader(body)) // it is valid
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

	var workflows []string
	start := func(group string) {
		for _, kind := range []string{"limited", "pool", "gathered"} {
			for i := range perKind {
				workflow := fmt.Sprintf("/%s/%s-%[1]s-%[3]d", kind, group, i)
				workflows = append(workflows, workflow)
				await(http.MethodPut, workflow, strconv.Quote(bank), http.StatusAccepted, "")
			}
		}
	}
	paid := func(workflow string) []string {
		text, _ := os.ReadFile(filepath.Join(bank, path.Base(workflow))) // it is missing before the first payment
		return strings.Fields(string(text))
	}
	allow := func(n int) {
		if err := os.WriteFile(filepath.Join(bank, "allowed"), []byte(strconv.Itoa(n)), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, workflow := range workflows {
			waittest.Until(t, fmt.Sprint(n, " payments of ", workflow), func() bool { return len(paid(workflow)) >= n })
		}
	}
	replace := func(nodes int, program, why string) {
		for range nodes {
			f.start(program)
			f.stopFirst(why)
		}
	}

	for range fleetNodes {
		f.start(before)
	}
	start("old")
	allow(2)
	checkStore(t, 0, now, store)

	replace(1, now, "update")
	allow(4)
	replace(fleetNodes-1, now, "update")
	start("new")
	allow(6)

	replace(1, before, "rollback")
	allow(8)
	replace(fleetNodes-1, before, "rollback")
	allow(payees)

	for _, workflow := range workflows {
		await(http.MethodGet, workflow, "", http.StatusOK, "settled")
		if got := paid(workflow); len(got) != payees || len(slices.Compact(slices.Sorted(slices.Values(got)))) != payees {
			t.Errorf("%s: got the payments %v, want one for each of %d payees", workflow, got, payees)
		}
	}
}
