//go:build compat

package compat

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// A PostgreSQL view must keep up, and apply each event once, at every step of an update and a rollback under load.
func TestPostgreSQLViewInUpdateAndRollback(t *testing.T) {
	before, now := serviceOf(t, latest(t).checkout(t), "totals"), buildtest.Program(t, "internal/dev/compat/totals")
	store := database(t, "totals")
	db, err := postgres.OpenView(postgres.Config{URL: store})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close() //nolint:errcheck // it was only read

	f := newFleet(t, "--store="+store)
	f.own = serveFlags
	f.start(before)
	f.start(before)

	// The client holds sending during each deposit.
	var sending sync.Mutex
	var client sync.WaitGroup
	var sent atomic.Int64
	running, stop := context.WithCancel(t.Context())
	defer client.Wait()
	defer stop()

	client.Go(func() {
		for wait.Sleep(running, 10*time.Millisecond) {
			n := f.pick(running, func(*process) bool { return true })
			if n == nil {
				return
			}
			sending.Lock()
			req, _ := http.NewRequestWithContext(running, http.MethodPost, fmt.Sprint(n.service(), "/accounts/", sent.Add(1)%500), strings.NewReader("1"))
			req.Header.Set("Content-Type", "application/json")
			if resp, err := f.client.Do(req); err == nil { // the journal shows which deposits have run
				_ = resp.Body.Close() // it is not needed
			}
			sending.Unlock()
			n.RUnlock()
		}
	})
	stored := 0
	check := func(when string) {
		t.Helper()
		more := sent.Load() + 2*journal.Slices
		waittest.Until(t, "more deposits", func() bool { return sent.Load() >= more })
		sending.Lock()
		defer sending.Unlock()
		var events, total int
		waittest.Until(t, "a complete view "+when, func() bool {
			err := db.QueryRowContext(t.Context(), `SELECT (SELECT count(*) FROM holdfast.events WHERE type = 'account' AND event <> ''),
				(SELECT sum(amount) FROM total)`).Scan(&events, &total)
			return err == nil && total >= events
		})
		if total != events || events == stored {
			t.Fatalf("%s: got a total of %d for %d events, after %d at the previous step", when, total, events, stored)
		}
		stored = events
	}
	check("before the update")
	for _, step := range []struct{ when, program string }{
		{"during the update", now}, {"after the update", now}, {"during the rollback", before}, {"after the rollback", before},
	} {
		f.start(step.program)
		f.stopFirst(step.when)
		check(step.when)
	}
}
