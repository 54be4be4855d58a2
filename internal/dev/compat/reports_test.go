//go:build compat

package compat

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

const reportedLedgers = 12

// Through crashes of nodes and of the database, and through moves, AfterCall reports every acknowledged command, and no
// success that is not stored.
func TestAfterCallOnPostgreSQL(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db, err := pgtest.Start()
	check(err)
	t.Cleanup(func() { check(db.Remove()) })

	program := buildtest.Program(t, "internal/dev/compat/reports")
	f := newFleet(t, "--store=postgres://holdfast@"+db.Addr()+"/postgres?sslmode=disable")
	f.own = serveFlags
	var all []*process
	start := func() {
		f.start(program)
		all = append(all, f.nodes[len(f.nodes)-1])
	}
	for range fleetNodes {
		start()
	}

	var b bookings
	var clients sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer clients.Wait()
	defer stop()
	for range 16 {
		clients.Go(func() { b.send(ctx, f) })
	}
	await := func(what string, counter *atomic.Int64, more int64) {
		want := counter.Load() + more
		waittest.Until(t, what, func() bool { return counter.Load() >= want })
	}

	for range 3 {
		await("commands before a move", &b.successes, 200)
		start()
		f.stopFirst("move")

		await("commands before a crash", &b.successes, 200)
		f.mu.Lock()
		victim := f.nodes[0]
		f.nodes = f.nodes[1:]
		f.mu.Unlock()
		check(victim.cmd.Process.Kill())
		<-victim.ended //nolint:errcheck // it has been killed
		start()

		await("commands before an outage", &b.successes, 200)
		check(db.Stop("immediate"))
		await("failures in the outage", &b.failures, 1)
		check(db.Start())
	}
	await("commands after the last outage", &b.successes, 200)
	stop()
	clients.Wait()

	// The reports are read first, because the command of a canceled request may still finish.
	reported, stored := readSuccesses(t, all), readLedgers(f)
	for entry := range b.acknowledged.Range {
		if !reported[fmt.Sprint(entry)] {
			t.Errorf("%s was acknowledged, but not reported", entry)
		}
	}
	for entry := range reported {
		if stored[entry] != 1 {
			t.Errorf("%s was reported as a success, but is stored %d times", entry, stored[entry])
		}
	}
	t.Logf("%d requests succeeded and %d failed; %d entries are reported and %d stored",
		b.successes.Load(), b.failures.Load(), len(reported), len(stored))
}

// bookings records the outcomes that clients have seen. An entry has the form ledger/number.
type bookings struct {
	next, successes, failures atomic.Int64
	acknowledged              sync.Map
}

// send sends commands, transactions, and transactions that are rolled back, until ctx is done.
func (b *bookings) send(ctx context.Context, f *fleet) {
	for ctx.Err() == nil {
		n := b.next.Add(1)
		numbers := map[string]int64{fmt.Sprint(n / 8 % reportedLedgers): n}
		other := fmt.Sprint((n/8 + 1) % reportedLedgers)
		switch n % 5 {
		case 0:
			numbers[other] = n
		case 1:
			numbers[other] = -n
		}

		if f.postJSON(ctx, fmt.Sprint("/book/", n), numbers, new(int)) == nil {
			b.successes.Add(1)
			for id := range numbers {
				b.acknowledged.Store(fmt.Sprint(id, "/", n), true)
			}
		} else if numbers[other] >= 0 {
			b.failures.Add(1)
		}
		time.Sleep(30 * time.Millisecond)
	}
}

func readSuccesses(t *testing.T, nodes []*process) map[string]bool {
	entries := map[string]bool{}
	for _, n := range nodes {
		output, err := os.ReadFile(n.log.Name())
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(output)) {
			if entry, ok := strings.CutPrefix(line, "succeeded "); ok && strings.HasSuffix(entry, "\n") {
				entries[strings.TrimSpace(entry)] = true
			}
		}
	}
	return entries
}

func readLedgers(f *fleet) map[string]int {
	entries := map[string]int{}
	for id := range reportedLedgers {
		var numbers []int
		waittest.Nil(f.t, "a ledger", func() error {
			return f.postJSON(f.t.Context(), fmt.Sprint("/list/", id), struct{}{}, &numbers)
		})
		for _, n := range numbers {
			entries[fmt.Sprint(id, "/", n)]++
		}
	}
	return entries
}
