//go:build system && unix

package chaos_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/sim/serial"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

func newPools() (sharding.Entity, *serial.Bank) {
	pools := persistence.NewType("pool", func(balance int64, e serial.Entry) int64 { return balance + e.Amount })
	pools.Shards = 20
	same := func(e serial.Entry) serial.Entry { return e }
	return pools, serial.NewBank(pools, func(balance int64) int64 { return balance }, same, same)
}

// Transfers and audits must stay atomic and serializable while processes leave, crash and pause.
func TestTransactionsStaySerializable(t *testing.T) {
	slowtest.Skip(t)
	var length time.Duration
	if text := os.Getenv("HOLDFAST_CHAOS_TRANSACT"); text != "" {
		var err error
		if length, err = time.ParseDuration(text); err != nil {
			t.Fatalf("HOLDFAST_CHAOS_TRANSACT must be a duration such as 10m; got %q", text)
		}
	}

	path := filepath.Join(t.TempDir(), "journal.db")
	store, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = store.Close() })
	pools, accounts := newPools()
	n := startNodes(t, logged{Store: path, pools: pools})
	ctx, stop := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()

	began := time.Now()
	for caller := range 8 {
		callers.Go(func() {
			rnd := rand.New(rand.NewPCG(uint64(began.UnixNano()), uint64(caller)))
			for i := 0; ctx.Err() == nil; i++ {
				accounts.Run(fmt.Sprint(caller, "-", i), rnd, func(send func(context.Context, sharding.Router)) bool {
					ctx, cancel := context.WithTimeout(ctx, []time.Duration{5 * time.Millisecond, time.Second, 10 * time.Second}[rnd.IntN(3)])
					defer cancel()
					send(ctx, n.here[rnd.IntN(orderHere)])
					return true
				})
				pause(5 * time.Millisecond)
			}
		})
	}

	progress := func() {
		before := accounts.Count(serial.Committed)
		waittest.Until(t, "commits", func() bool { return accounts.Count(serial.Committed) > before+30 })
	}
	rnd := rand.New(rand.NewPCG(uint64(began.UnixNano()), 1))
	faults := 0
	for ; faults < 3 || time.Since(began) < length; faults++ {
		progress()
		switch place := orderHere + rnd.IntN(orderThere); faults % 3 {
		case 0:
			n.kill(rnd)
		case 1:
			n.signal(place, syscall.SIGSTOP)
			pause(time.Second)
			n.signal(place, syscall.SIGKILL)
			n.again(place)
		default:
			n.replace(place)
		}
	}

	progress()
	stop()
	callers.Wait()
	for place := range n.there {
		n.signal(place, syscall.SIGTERM)
		n.awaitEnd(place)
	}

	for _, node := range n.here { // so that no abandoned transaction commits while the journal is read
		if err := node.Shutdown(t.Context()); err != nil {
			t.Errorf("shutdown: %v", err)
		}
	}

	for _, violation := range accounts.Verify(t.Context(), store) {
		t.Error(violation)
	}
	t.Logf("%d faults; transactions: %d committed, %d aborted, %d unknown", faults, accounts.Count(serial.Committed), accounts.Count(serial.Aborted), accounts.Count(serial.Unknown))
}
