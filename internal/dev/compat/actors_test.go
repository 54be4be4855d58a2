//go:build compat

package compat

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// TestActorsSideBySide sends requests between Proto.Actor entities at each step of an update and its rollback.
func TestActorsSideBySide(t *testing.T) {
	before, now := serviceOf(t, latest(t).checkout(t), "actors"), buildtest.Program(t, "internal/dev/compat/actors")
	f := newFleet(t, "--store=sqlite://"+filepath.Join(t.TempDir(), "journal"))
	f.own = serveFlags
	call := func(url string) error {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url, http.NoBody) // it is valid
		resp, err := f.client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close() //nolint:errcheck // it was only read
		body, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", resp.Status, body)
		}
		return err
	}
	for range fleetNodes {
		f.start(before)
	}

	for _, program := range []string{now, before} {
		for range fleetNodes {
			f.start(program)
			f.stopFirst("replacement")
			for i := range 60 {
				// A caller that moves misses the reply to its own PID, so the request may have to be repeated.
				waittest.Nil(t, "three replies", func() error { return call(fmt.Sprint(f.nodes[i%len(f.nodes)].service(), "/", i)) })
			}
		}
	}
}
