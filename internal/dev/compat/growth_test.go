//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// The service has so many clients, who use so many accounts.
const (
	shopAccounts = 60
	shopClients  = 4
)

// TestServiceGrowsWhileReleasesServeSideBySide updates a service of its own
// under load, node by node: from the latest release to this version, back, and again.
// Nodes of both lead it in turn. Then a new program brings an entity type, a command and
// a field of a request. No request fails.
func TestServiceGrowsWhileReleasesServeSideBySide(t *testing.T) {
	before, now := shopOf(t, latest(t).checkout(t)), shopOf(t, root)
	t.Run("SQLite", func(t *testing.T) { growth(t, before, now, "sqlite://"+filepath.Join(t.TempDir(), "shop.db")) })
	t.Run("PostgreSQL", func(t *testing.T) { growth(t, before, now, database(t, "shop_growth")) })
}

func growth(t *testing.T, before, now, store string) {
	t.Helper()
	s := newService(t, store)
	for range fleetNodes {
		s.start(before, "-version=1")
	}
	s.use("deposit")
	s.update("to this version", now, "-version=2")
	s.update("back to the release", before, "-version=1")
	s.update("to this version again", now, "-version=2")
	s.use("refund") // as soon as a node has it
	s.use("order")
	s.update("to a program with more in it", now, "-version=3", "-second")
	waittest.Until(t, "the new methods to be used", func() bool { return s.done["refund"].Load() > shopAccounts && s.done["order"].Load() > shopAccounts })
	s.finish()
}

// shopOf builds the shop with a version of Holdfast.
func shopOf(t *testing.T, checkout string) string {
	t.Helper()
	return serviceOf(t, checkout, "shop")
}

// serviceOf builds a program beside this test with a version of Holdfast.
func serviceOf(t *testing.T, checkout, name string) string {
	t.Helper()
	if checkout != root {
		there := filepath.Join(checkout, "internal/dev/compat", name) // later releases have one of their own
		if err := errors.Join(os.RemoveAll(there), os.CopyFS(there, os.DirFS(name))); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(t.TempDir(), name)
	cmd := exec.CommandContext(t.Context(), "go", "run", "-exec", "cp", "./internal/dev/compat/"+name, path)
	cmd.Dir = checkout
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return path
}

// TestServiceRollsBackSideBySide changes a service and Holdfast in one release,
// and takes both back.
func TestServiceRollsBackSideBySide(t *testing.T) {
	takeSeatsBack(t, serviceOf(t, latest(t).checkout(t), "seats"), buildtest.Program(t, "internal/dev/compat/seats", "-tags=release2"))
}

// service is a fleet and its clients.
type service struct {
	*fleet

	clients sync.WaitGroup
	stop    context.CancelFunc
	running context.Context //nolint:containedctx // of the clients
	want    [shopAccounts]atomic.Int64
	done    map[string]*atomic.Int64
}

func newService(t *testing.T, store string) *service {
	t.Helper()
	s := &service{fleet: newFleet(t, "-store="+store), done: map[string]*atomic.Int64{"deposit": {}, "refund": {}, "order": {}}}
	s.running, s.stop = context.WithCancel(context.Background())
	t.Cleanup(func() {
		s.stop()
		s.clients.Wait()
	})
	return s
}

// use has clients call a method without pause until the service is finished.
func (s *service) use(method string) {
	for c := range shopClients {
		s.clients.Go(func() {
			for i := 0; s.running.Err() == nil; i++ {
				account := (c + shopClients*i) % shopAccounts
				n := s.pick(s.running, has(method))
				if n == nil {
					return
				}
				if _, err := s.call(n, method, account, fmt.Sprintf("%s-%d-%d", method, c, i)); err != nil {
					s.t.Errorf("%s: %v", method, err)
					return
				}

				s.done[method].Add(1)
				switch method {
				case "deposit":
					s.want[account].Add(1)
				case "refund":
					s.want[account].Add(-1)
				}
			}
		})
	}
}

// call sends one request to a node from pick.
func (s *service) call(n *process, method string, account int, key string) (sum int64, err error) {
	defer n.RUnlock()
	form := url.Values{"id": {fmt.Sprint("a", account)}, "n": {"1"}, "key": {key}}
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, n.service()+"/"+method, strings.NewReader(form.Encode()))
	if err != nil {
		return 0, err
	}

	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r, err := s.client.Do(req)
	if err != nil {
		return 0, err
	}
	defer r.Body.Close() //nolint:errcheck // it was only read
	if r.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(r.Body)
		return 0, fmt.Errorf("status %d: %s", r.StatusCode, text)
	}
	return sum, json.NewDecoder(r.Body).Decode(&sum)
}

// with returns a node that has a method.
func (s *service) with(method string) *process { return s.pick(s.t.Context(), has(method)) }

// has returns whether a node has a method.
func has(method string) func(n *process) bool {
	return func(n *process) bool {
		return (method != "refund" && method != "order") || slices.Contains(n.args, "-second")
	}
}

// finish ends the clients and looks whether every account has what was acknowledged.
func (s *service) finish() {
	s.t.Helper()
	s.stop()
	s.clients.Wait()
	for i := range s.want {
		if got, err := s.call(s.with("balance"), "balance", i, ""); err != nil || got != s.want[i].Load() {
			s.t.Errorf("account %d: got a balance of %d, %v, want %d", i, got, err, s.want[i].Load())
		}
	}
	for method, n := range s.done {
		s.t.Logf("%d requests of %s were answered, none failed", n.Load(), method)
	}
}
