//go:build postgres

package postgres_test

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// drill follows docs/how-to/restore-and-move-data.md with processes of the program payouts. It is also their
// payment provider.
type drill struct {
	t                      *testing.T
	program, cli, provider string

	mu sync.Mutex
	// closed makes the provider reject the request that precedes each payment.
	closed   bool
	requests int
	// keys has the idempotency key of each request for a payment.
	keys map[string][]string
}

func newDrill(t *testing.T) *drill {
	d := &drill{
		t: t, keys: map[string][]string{},
		program: buildtest.Program(t, "internal/dev/compat/payouts"), cli: buildtest.Program(t, "cmd/holdfast"),
	}
	provider := httptest.NewServer(d)
	t.Cleanup(provider.Close)
	d.provider = provider.URL
	return d
}

func (d *drill) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.requests++
	if payment := r.URL.Path[1:]; payment != "gate" {
		d.keys[payment] = append(d.keys[payment], r.Header.Get("Idempotency-Key"))
	} else if d.closed {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, _ = fmt.Fprint(w, "{}")
}

// setClosed opens or closes the provider, and returns the number of requests so far.
func (d *drill) setClosed(closed bool) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = closed
	return d.requests
}

// awaitPayments waits for a number of requests for each payment.
func (d *drill) awaitPayments(requests int, payments ...string) {
	d.t.Helper()
	waittest.Until(d.t, fmt.Sprint("requests for ", payments), func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return !slices.ContainsFunc(payments, func(p string) bool { return len(d.keys[p]) < requests })
	})
}

// wantPaidOnce checks that exactly these payments were made, each with one key of its own.
func (d *drill) wantPaidOnce(payments ...string) {
	d.t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	distinct := map[string]bool{}
	for payment, keys := range d.keys {
		distinct[keys[0]] = true
		if len(slices.Compact(slices.Clone(keys))) > 1 {
			d.t.Errorf("%s was paid with the keys %q", payment, keys)
		}
	}
	if got := slices.Sorted(maps.Keys(d.keys)); !slices.Equal(got, payments) || len(distinct) != len(got) {
		d.t.Errorf("got %q with %d keys, want %q", got, len(distinct), payments)
	}
}

// try runs the command holdfast, and returns its output.
func (d *drill) try(args ...string) (string, error) {
	cmd := exec.CommandContext(d.t.Context(), d.cli, args...)
	cmd.Env = append(os.Environ(), "HOLDFAST_TOKEN="+drillToken)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// run repeats the command holdfast until its output contains want.
func (d *drill) run(want string, args ...string) {
	d.t.Helper()
	waittest.Nil(d.t, fmt.Sprint("holdfast ", args), func() error {
		if out, _ := d.try(args...); !strings.Contains(out, want) {
			return fmt.Errorf("got %s, want %q", out, want)
		}
		return nil
	})
}

const drillToken = "a-token-for-the-drill-0123456789"

// region is a pair of nodes with fixed addresses.
type region struct {
	*drill

	api, management, cluster []string
	nodes                    []*exec.Cmd
}

func (d *drill) region() *region {
	ports := porttest.Addrs(d.t, 6)
	r := &region{drill: d, api: ports[:2], management: ports[2:4], cluster: ports[4:]}
	d.t.Cleanup(func() { r.stop(os.Kill) })
	return r
}

// start starts the nodes, and does not wait for them.
func (r *region) start(store string, flags ...string) {
	r.t.Helper()
	for n := range r.api {
		node := exec.CommandContext(context.Background(), r.program, append([]string{
			"serve", "--store", store, "--provider", r.provider, "--advertise", "127.0.0.1", "--management-token", drillToken,
			"--api-addr", r.api[n], "--management-addr", r.management[n], "--cluster-addr", r.cluster[n],
			"--contact-points", strings.Join(r.management, ","), "--drain-idle", "10ms", "--log-level", "error",
		}, flags...)...)
		node.Stdout, node.Stderr = os.Stderr, os.Stderr
		succeed(r.t, node.Start())
		r.nodes = append(r.nodes, node)
	}
}

// stop sends a signal to the nodes, and waits until they have exited.
func (r *region) stop(signal os.Signal) {
	for _, node := range r.nodes {
		_ = node.Process.Signal(signal) // it may have exited
	}
	r.wait()
}

func (r *region) wait() (codes []int) {
	for _, node := range r.nodes {
		late := time.AfterFunc(waittest.Limit(r.t), func() { _ = node.Process.Kill() })
		_ = node.Wait() // the code is returned
		late.Stop()
		codes = append(codes, node.ProcessState.ExitCode())
	}
	r.nodes = nil
	return codes
}

// send repeats a request until it succeeds, and returns the response.
func (r *region) send(method, path, body string) (response string) {
	r.t.Helper()
	waittest.Nil(r.t, method+" "+path, func() error {
		header := map[string]string{"Idempotency-Key": strings.ReplaceAll(path, "/", "-"), "Content-Type": "application/json"}
		text, err := fetch(r.t.Context(), method, "http://"+r.api[0]+path, strings.NewReader(body), header)
		response = string(text)
		return err
	})
	return response
}

func (r *region) url() string { return "--url=" + r.management[0] }

// Region A is lost with writes that B lacks, returns with its old nodes, and becomes the active region again.
func TestLossOfRegion(t *testing.T) {
	d, dbA := newDrill(t), another(t, nil)
	a, b, dbB := d.region(), d.region(), standbyOf(t, dbA)
	d.setClosed(true)
	a.start(urlOf(dbA))
	a.send(http.MethodPost, "/orders/1", `"survivor"`)
	awaitReplay(t, dbA, dbB)
	d.run("no problem was found", "journal", "verify", urlOf(dbB))
	succeed(t, dbB.Stop("fast"))
	d.setClosed(false)
	a.send(http.MethodPost, "/orders/2", `"lost customer"`)
	d.awaitPayments(1, "fee/1", "payout/1", "fee/2", "payout/2")
	a.stop(os.Kill)
	succeed(t, dbA.Stop("immediate"), dbB.Start(), promote(dbB))

	d.run("the work is held", "journal", "restored", urlOf(dbB))
	d.run("the hold is removed", "journal", "resume", urlOf(dbB))
	began := time.Now()
	b.start(urlOf(dbB))
	b.send(http.MethodPost, "/orders/3", `"new customer"`)
	t.Logf("region B served %v after the last command", time.Since(began).Round(100*time.Millisecond))
	d.run("may lack writes that were acknowledged between", "status", b.url())
	d.awaitPayments(2, "fee/1", "payout/1")
	d.awaitPayments(1, "fee/3", "payout/3")

	succeed(t, dbA.Start())
	a.start(urlOf(dbA), "--no-new-cluster-enabled")
	d.run("serves nothing yet", "status", a.url())
	lost := "sqlite://" + filepath.Join(t.TempDir(), "lost.db")
	d.run("the source is marked as moved", "journal", "move", urlOf(dbA), lost, "--force")
	d.run("lost customer", "journal", "inspect", lost, "--type", "order", "--id", "2")
	stopped := a.wait()
	a.start(urlOf(dbA))
	if codes := append(stopped, a.wait()...); slices.ContainsFunc(codes, func(code int) bool { return code <= 0 }) {
		t.Errorf("got the exit codes %v, want the running and the restarted nodes of region A to refuse their store", codes)
	}

	d.run("acknowledged the loss", "journal", "acknowledge-loss", urlOf(dbB))

	succeed(t, dbA.Stop("fast"))
	dbA = standbyOf(t, dbB)
	b.stop(os.Interrupt)
	awaitReplay(t, dbB, dbA)
	succeed(t, dbB.Stop("fast"), promote(dbA))
	a.start(urlOf(dbA))
	if got := a.send(http.MethodGet, "/orders/3", ""); !strings.Contains(got, "new customer") {
		t.Errorf("got %s after failing back, want the order from region B", got)
	}
	d.run("All is well", "status", a.url())
	d.wantPaidOnce("fee/1", "fee/2", "fee/3", "payout/1", "payout/2", "payout/3")
}

// The backup has a payout that was canceled later, and a person who was erased later.
func TestRestoreWithHold(t *testing.T) {
	d, db := newDrill(t), another(t, nil)
	if out, err := d.try("journal", "restored", urlOf(db)); err == nil || !strings.Contains(out, "no journal") {
		t.Errorf("an empty database: got %s, %v, want an error", out, err)
	}
	r := d.region()
	d.setClosed(true)
	r.start(urlOf(db))
	r.send(http.MethodPost, "/payouts/canceled", "{}")
	r.send(http.MethodPost, "/payouts/kept", "{}")
	r.send(http.MethodPost, "/orders/anna", `"Anna"`)
	r.send(http.MethodPost, "/orders/bert", `"Bert"`)
	_, err := connect(t, db.URL()).Exec(t.Context(), "CREATE TABLE holdfast_projection (); CREATE TABLE statement ()")
	succeed(t, err)
	d.run("not copied: holdfast.holdfast_projection, holdfast.statement.", "journal", "move", urlOf(db), "sqlite://"+filepath.Join(t.TempDir(), "moved.db"), "--live")
	backup := another(t, func(c *pgtest.Server) error {
		return c.Command("pg_basebackup", append([]string{"-D", c.Data(), "-c", "fast", "-N"}, db.Options()...)...)
	})
	r.stop(os.Kill)

	d.run("the work is held", "journal", "restored", urlOf(backup))
	before := d.setClosed(false)
	r.start(urlOf(backup), "--allow-entity-calls")
	d.run("all work is held", "status", r.url())
	d.run("canceled", "workflows", "list", "payout", r.url())
	d.run("Done", "workflows", "cancel", "payout", "canceled", "--reason", "canceled before the restore", r.url())
	d.run(`""`, "entity", "call", "order", "anna", "erase", "{}", "--reason", "erased before the restore", r.url())
	if _, err := fetch(t.Context(), http.MethodGet, "http://"+r.api[0]+"/orders/bert", nil, nil); err == nil {
		t.Error("the application port is open during the hold")
	}

	d.run("the hold is removed", "journal", "resume", urlOf(backup))
	r.stop(os.Interrupt)
	if calls := d.setClosed(false) - before; calls > 0 {
		t.Errorf("got %d external calls during the hold", calls)
	}

	r.start(urlOf(backup))
	d.awaitPayments(1, "fee/bert", "payout/bert", "payout/kept")
	d.run("payout/canceled is cancelled", "workflows", "show", "payout", "canceled", r.url())
	if got := r.send(http.MethodGet, "/orders/anna", ""); strings.Contains(got, "Anna") {
		t.Errorf("got %s, want an erased order", got)
	}
	d.wantPaidOnce("fee/bert", "payout/bert", "payout/kept")
}
