package unhealthy

import (
	"context"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// Shutdown waits for a log that makes progress, but not beyond the deadline of the node or the context.
func TestShutdownWithSlowLog(t *testing.T) {
	const s = time.Second
	for name, tt := range map[string]struct {
		perRecord, timeout, wantWithin time.Duration
		wantAll                        bool
	}{
		"slow":     {s / 10, time.Hour, 15 * s, true},
		"deadline": {19 * s / 10, time.Hour, cs.DefaultDeadline + s, false},
		"context":  {s, 8 * s, 8 * s, false},
		"blocked":  {10 * s, time.Hour, 5 * s, false},
	} {
		t.Run(name, func(t *testing.T) {
			carts := sharding.NewType[int]("cart")
			add := sharding.Handle(carts, "add", func(*int, int) (int, error) { panic("a bug") })

			var slow atomic.Bool
			var records atomic.Int32
			configure := func(_ int, cfg *holdfast.Config) {
				cfg.Logger = slog.New(logFunc(func(slog.Record) {
					if slow.Load() {
						time.Sleep(tt.perRecord)
					}
					records.Add(1)
				}))
			}

			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{carts}, Configure: configure}, func(c *holdfasttest.Cluster) {
				slow.Store(true)
				var callers sync.WaitGroup
				for i := range 80 {
					callers.Go(func() { _, _ = add.Ask(c.Context(), c.Node(0), strconv.Itoa(i), 1) })
				}
				callers.Wait()

				ctx, cancel := context.WithTimeout(c.Context(), tt.timeout)
				defer cancel()
				started := time.Now()
				_ = c.Node(0).Shutdown(ctx)
				took := time.Since(started)
				atExit := records.Load()

				slow.Store(false)
				time.Sleep(2 * tt.perRecord)
				if all := records.Load(); (atExit == all) != tt.wantAll || took > tt.wantWithin {
					c.Errorf("got %d of %d records after %v, want %+v", atExit, all, took, tt)
				}
			})
		})
	}
}
