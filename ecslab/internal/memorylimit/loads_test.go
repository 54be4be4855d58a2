//go:build linux && ecslab

package memorylimit

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	accounts  = flag.Int("accounts", 50_000, "number of entities of 100 kB")
	workflows = flag.Int("workflows", 100_000, "number of waiting workflows")
	outage    = flag.Duration("outage", time.Minute, "how long the provider stays down after a node has been killed")
)

// Clients write 5 GB of state and read all of it back.
func TestSweep(t *testing.T) {
	c := start(t)
	c.each("fill", *accounts, c.killOne)
	c.each("verify", *accounts, nil)
}

// The workflows wait for a provider that is down. When it recovers, each of them pays once, without
// a call that would load it.
//
// A payment is a distinct idempotency key. Requests are only reported, because a node that loses its session on a
// busy machine counts as crashed, and its steps run again.
func TestProviderOutage(t *testing.T) {
	c := start(t)
	c.each("start", *workflows, nil)
	c.killOne()
	c.pause(*outage)
	check(t, os.WriteFile(c.provider, nil, 0o600))
	payments := func() (requests, distinct int) {
		text, err := os.ReadFile(c.provider)
		check(t, err)
		keys := slices.Sorted(strings.FieldsSeq(string(text)))
		return len(keys), len(slices.Compact(keys))
	}
	for paid, progressed := 0, time.Now(); paid < *workflows; {
		c.pause(5 * time.Second)
		if _, n := payments(); n > paid {
			paid, progressed = n, time.Now()
			c.done.Store(int64(n))
		} else if time.Since(progressed) > stalled {
			t.Fatalf("got %d payments, want %d", paid, *workflows)
		}
	}

	c.report("paid")
	c.each("result", *workflows, nil)
	requests, paid := payments()
	t.Logf("%d requests were repeated", requests-paid)
	if paid != *workflows {
		t.Errorf("got %d payments, want %d", paid, *workflows)
	}
}
