//go:build compat

package compat

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// Nodes of the latest release and of this version share workflows with derived keys. Both must send the same keys, replay each
// other's recorded responses, and lose them with the erasure.
func TestDerivedKeysSideBySide(t *testing.T) {
	const token = "a-token-for-the-test-0123456789"
	var keys sync.Map // of the requests for the gate, which never opens
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		keys.Store(r.Header.Get("Idempotency-Key"), true)
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer provider.Close()

	sent := func() (all []string) {
		keys.Range(func(key, _ any) bool { all = append(all, fmt.Sprint(key)); return true })
		return all
	}
	now, before, cli := serviceOf(t, root, "payouts"), serviceOf(t, latest(t).checkout(t), "payouts"), built(t, "holdfast")
	store := "sqlite://" + filepath.Join(t.TempDir(), "journal.db")
	flags := []string{"--store=" + store, "--provider=" + provider.URL, "--management-token=" + token}
	operate := func(args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), cli, args...)
		cmd.Env = append(environment(), "HOLDFAST_TOKEN="+token)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	pay := func(n *node, id string) string {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.api+"/payouts/"+id, strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Idempotency-Key", id)
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close() //nolint:errcheck // it was only read
		body, err := io.ReadAll(resp.Body)
		return fmt.Sprint(resp.StatusCode, " ", string(body), err)
	}

	serve(t, before, flags...).stop(t) // only a cluster that has run the latest release admits its nodes
	newer := serve(t, now, flags...)
	responses := map[string]string{"by-newer": pay(newer, "by-newer")}
	start := func(program string, through *node) *node {
		return serve(t, program, append(flags, "--no-new-cluster-enabled", "--contact-points="+through.management)...)
	}
	older := start(before, newer)
	for i := range 4 { // some belong to each node
		id := fmt.Sprint("by-older-", i)
		responses[id] = pay(older, id)
	}

	waittest.Until(t, "a request from each workflow", func() bool { return len(sent()) == len(responses) })
	original := sent()
	newer.stop(t)
	keys.Clear()
	waittest.Until(t, "the latest release to repeat the keys", func() bool {
		for _, key := range original {
			if _, ok := keys.Load(key); !ok {
				return false
			}
		}
		return true
	})
	newer = start(now, older)
	for id, want := range responses {
		for _, n := range []*node{newer, older} {
			if got := pay(n, id); got != want || !strings.HasPrefix(got, "200") {
				t.Errorf("retry of %s: got %s, want %s", id, got, want)
			}
		}
		operate("workflows", "terminate", "payout", id, "--reason=test", "--url="+newer.management)
		operate("workflows", "erase", "payout", id, "--url="+newer.management)
		for _, n := range []*node{newer, older} {
			if got := pay(n, id); !strings.HasPrefix(got, "410") {
				t.Errorf("retry of %s after the erasure: got %s, want 410", id, got)
			}
		}
	}
	older.stop(t)
	newer.stop(t)
}
