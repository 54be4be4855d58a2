//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
)

var changedPercent = flag.Int("changed-percent", 10, "the share of requests that only one release of the program charges can run")

const (
	chargeAccounts = 1000
	// chargeInterval is the time between two requests. They do not wait for each other, so a stall cannot hide failures.
	chargeInterval = 20 * time.Millisecond
)

// One update adds a field, removes another and adds a method. Then a node is killed, and the update is rolled back. No
// acknowledged request loses a field, and fewer than 1% of all requests fail, although clients never retry.
func TestChangedRequestsOnPostgreSQL(t *testing.T) {
	const pkg = "internal/dev/compat/charges"
	first, second := buildtest.Program(t, pkg), buildtest.Program(t, pkg, "-tags=release2")
	f := newFleet(t, "--store="+database(t, "charges"))
	f.own = func(port int, contacts string) []string {
		return slices.DeleteFunc(serveFlags(port, contacts), func(flag string) bool {
			return strings.HasPrefix(flag, "--stable-margin") || strings.HasPrefix(flag, "--drain-idle")
		})
	}
	for range fleetNodes {
		f.start(first)
	}

	c := &chargeClients{fleet: f, second: second, phase: "update", counts: map[string]*chargeCount{}, stored: map[string]map[string]string{}}
	stop := c.start()
	defer stop()
	f.update("the requests", second)

	c.enter("crash")
	f.killFirst()
	f.start(second)

	c.enter("rollback")
	f.update("the requests back", first)
	stop()

	c.checkEntries()
	c.checkCounts()
}

// killFirst kills the oldest node, with the requests that it is serving.
func (f *fleet) killFirst() {
	f.t.Helper()
	f.mu.Lock()
	victim := f.nodes[0]
	f.nodes = f.nodes[1:]
	f.mu.Unlock()

	if err := victim.cmd.Process.Kill(); err != nil {
		f.t.Fatal(err)
	}
	<-victim.ended //nolint:errcheck // it was killed
}

// chargeClients send requests to the program charges, and record their results.
type chargeClients struct {
	*fleet

	second string // the program of the second release

	results sync.Mutex
	phase   string
	// counts has an entry for each phase and kind of request.
	counts map[string]*chargeCount
	// stored has the text of each acknowledged command, by path and reference.
	stored map[string]map[string]string
}

type chargeCount struct {
	sent, failed int
	last         error
}

// A chargeRequest is a query if it has no body. Otherwise it must store an entry with the given text.
type chargeRequest struct{ kind, route, body, text string }

func (c *chargeClients) enter(phase string) {
	c.results.Lock()
	defer c.results.Unlock()
	c.phase = phase
}

// start sends requests at a fixed rate until stop is called, which waits for their results.
func (c *chargeClients) start() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var requests sync.WaitGroup
	requests.Go(func() {
		ticks := time.Tick(chargeInterval)
		for i := 0; ctx.Err() == nil; i++ {
			<-ticks
			requests.Go(func() { c.send(ctx, fmt.Sprint("r", i)) })
		}
	})

	return func() {
		cancel()
		requests.Wait()
	}
}

// newChargeRequest returns a random request that the routes of a release accept. Apart from the changed ones, half of the
// requests are queries.
func newChargeRequest(isSecond bool, ref string) chargeRequest {
	charge := func(kind, field string, coupon, discount int) chargeRequest {
		text := fmt.Sprintf("charge coupon=%d discount=%d", coupon, discount)
		return chargeRequest{kind, "/charge", fmt.Sprintf(`{"ref":%q%s}`, ref, field), text}
	}

	switch changed, heads := rand.IntN(100) < *changedPercent, rand.IntN(2) == 0; {
	case !changed && heads:
		return chargeRequest{kind: "query"}
	case !changed:
		return charge("plain charge", "", 0, 0)
	case !isSecond:
		return charge("removed field", `,"coupon":7`, 7, 0)
	case heads:
		return charge("added field", `,"discount":5`, 0, 5)
	}
	return chargeRequest{"added method", "/refund", fmt.Sprintf(`{"ref":%q}`, ref), "refund"}
}

func (c *chargeClients) send(ctx context.Context, ref string) {
	n := c.pick(ctx, func(*process) bool { return true })
	if n == nil {
		return
	}
	defer n.RUnlock()

	r, path := newChargeRequest(n.program == c.second, ref), fmt.Sprint("/accounts/", rand.IntN(chargeAccounts))
	count := c.count(r.kind)
	_, err := exchange(c.t, &c.client, n.service()+path+r.route, r.body) //nolint:contextcheck // the reply is awaited after ctx is done

	c.results.Lock()
	defer c.results.Unlock()
	count.sent++
	switch {
	case err != nil:
		count.failed++
		count.last = err
	case r.body != "" && c.stored[path] == nil:
		c.stored[path] = map[string]string{ref: r.text}
	case r.body != "":
		c.stored[path][ref] = r.text
	}
}

// count returns the counter for a kind of request in the current phase.
func (c *chargeClients) count(kind string) *chargeCount {
	c.results.Lock()
	defer c.results.Unlock()
	key := c.phase + ", " + kind
	if c.counts[key] == nil {
		c.counts[key] = &chargeCount{}
	}
	return c.counts[key]
}

// checkEntries compares the accounts with the acknowledged commands.
func (c *chargeClients) checkEntries() {
	checked := 0
	for path, want := range c.stored {
		text, err := exchange(c.t, http.DefaultClient, c.nodes[0].service()+path, "")
		var got map[string]string
		if err != nil || json.Unmarshal([]byte(text), &got) != nil {
			c.t.Fatalf("%s: got %q, %v, want its entries", path, text, err)
		}

		for ref := range want {
			checked++
			if got[ref] != want[ref] {
				c.t.Errorf("%s, %s: got the entry %q, want %q", path, ref, got[ref], want[ref])
			}
		}
	}
	c.t.Logf("checked %d acknowledged commands", checked)
}

func (c *chargeClients) checkCounts() {
	var sent, failed int
	for _, key := range slices.Sorted(maps.Keys(c.counts)) {
		count := c.counts[key]
		sent += count.sent
		failed += count.failed
		c.t.Logf("%s: %d of %d failed; last error: %v", key, count.failed, count.sent, count.last)
	}

	for _, phase := range []string{"update", "rollback"} {
		for _, kind := range []string{"added field", "removed field", "added method"} {
			if count := c.counts[phase+", "+kind]; count == nil || count.failed == count.sent {
				c.t.Errorf("%s, %s: no request has succeeded", phase, kind)
			}
		}
	}

	c.t.Logf("%d of %d requests failed (%.2f%%)", failed, sent, 100*float64(failed)/float64(sent))
	if 100*failed >= sent {
		c.t.Error("want fewer than 1%")
	}
}
