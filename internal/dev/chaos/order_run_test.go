//go:build system && unix

package chaos_test

import (
	"context"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// TestEverySenderKeepsItsOrder sends numbered messages to entities of five nodes,
// three of them processes of their own, while these leave and are killed with
// SIGKILL at random steps, and then compares what was sent with what the
// entities wrote down. HOLDFAST_CHAOS_ORDER says for how long; without it there
// are a few of each.
func TestEverySenderKeepsItsOrder(t *testing.T) {
	slowtest.Skip(t)
	leaves, kills := 1, 2
	var length time.Duration
	if text := os.Getenv("HOLDFAST_CHAOS_ORDER"); text != "" {
		var err error
		if length, err = time.ParseDuration(text); err != nil || length <= 0 {
			t.Fatalf("HOLDFAST_CHAOS_ORDER is %q: give a time such as 10m", text)
		}
	}

	began := time.Now()
	goOn := func(done, least int, share time.Duration) bool { return done < least || time.Since(began) < share }
	n := startNodes(t, logged{})
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	defer stop()

	l := &orderLoad{}
	l.start(ctx, n.here)
	rnd := rand.New(rand.NewPCG(uint64(began.UnixNano()), 1))

	left := 0
	for ; goOn(left, leaves, length/4); left++ {
		n.replace(orderHere + left%orderThere)
	}
	if tells, _ := lost(n.here); tells != 0 {
		t.Errorf("got %d tells lost while nodes only left in good order, want none", tells)
	}

	killed := map[string]int{}
	total := 0
	for ; goOn(total, kills, length); total++ {
		killed[n.kill(rnd)]++
	}

	stop()
	l.run.Wait()
	n.flush(l)
	tells, _ := lost(n.here)
	f := n.end(l)
	t.Logf("%d messages, of which %d ran, in %s; %d assignments of %d shards; %d nodes left, %d kills %v; %d tells counted as lost, %d did not run; %d violations",
		l.count.Load(), f.entries, time.Since(began).Round(time.Second), f.assignments, orderShards, left, total, killed, tells, f.missing, len(f.violations))
	for _, v := range f.violations {
		t.Error(v)
	}
	if uint64(f.missing) > tells {
		t.Errorf("got %d tells that did not run and %d counted as lost, want each counted", f.missing, tells)
	}
	if f.entries < 1000 || f.assignments <= orderShards { // how many moved depends on who was killed, and on the speed of the machine
		t.Errorf("got %d messages run at %d assignments, want the test to have tested something", f.entries, f.assignments)
	}
}
