package unhealthy

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/holdfasttest"
)

// isolateNode cuts one of three nodes off, and waits until the others can have noticed.
func (h hotel) isolateNode(node int) {
	h.Cut(node, (node+1)%3)
	h.Cut(node, (node+2)%3)
	time.Sleep(2 * time.Second)
}

// The third node keeps its quorum and its states, whichever of the three is the leader.
func TestShutdownWithSilentVoter(t *testing.T) {
	for leaving := range 3 {
		t.Run(fmt.Sprint("node ", leaving), func(t *testing.T) {
			runHotel(t, holdfasttest.Config{}, func(h hotel) {
				node, healthy := h.Node(leaving), h.Node((leaving+1)%3)
				generation := healthy.View().Generation

				h.isolateNode((leaving + 2) % 3)
				h.Go(func(ctx context.Context) { _ = node.Shutdown(ctx) })
				time.Sleep(30 * time.Second)

				if got := healthy.View().Generation; got != generation || healthy.Err() != nil {
					h.Fatalf("got generation %d and %v, want generation %d", got, healthy.Err(), generation)
				}

				// If node 0, the leader, is the silent one, the sessions may expire during the election.
				if got := h.addGuests(healthy, 0); got < rooms/4 && leaving != 1 {
					h.Errorf("got %d states, want at least %d", got, rooms/4)
				}
			})
		})
	}
}

// A node waits only if another voter is silent and the deadline allows it. The program's tasks run in any case.
func TestLimitsOfVoteHandover(t *testing.T) {
	silent := func(h hotel) { h.isolateNode(2) }
	storeDown := func(h hotel) { h.StoreDown(30 * time.Second) }

	for name, tt := range map[string]struct {
		fault func(h hotel)
		// deadline applies to the context, and configured is Config.Shutdown.Deadline.
		deadline, configured time.Duration
		direct, waits        bool
	}{
		"healthy":                   {fault: func(hotel) {}, deadline: time.Hour},
		"store down":                {fault: storeDown, deadline: time.Hour},
		"cut off":                   {fault: func(h hotel) { h.isolateNode(0); time.Sleep(2 * time.Second) }, deadline: time.Hour},
		"short deadline":            {fault: silent, deadline: 10 * time.Second},
		"short deadline of Run":     {fault: silent, deadline: 10 * time.Second, direct: true},
		"short configured deadline": {fault: silent, deadline: time.Hour, configured: 10 * time.Second},
		"handover is impossible":    {fault: func(h hotel) { storeDown(h); silent(h) }, deadline: 20 * time.Second, waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			var waits atomic.Int32
			cfg := countMessages("hand over the vote", &waits)
			setLogger := cfg.Configure
			cfg.Configure = func(node int, c *holdfast.Config) {
				setLogger(node, c)
				if tt.configured > 0 {
					c.Shutdown = cs.Config{Deadline: tt.configured, Phases: cs.Standard()}
					for i := range c.Shutdown.Phases {
						c.Shutdown.Phases[i].Timeout /= cs.DefaultDeadline / tt.configured
					}
				}
			}

			runHotel(t, cfg, func(h hotel) {
				waits.Store(0)
				node := h.Node(0)
				var flushed atomic.Bool
				if _, err := node.CoordinatedShutdown().AddTask(cs.BeforeActorSystemTerminate, "flush", 0, func(context.Context) error {
					flushed.Store(true)
					return nil
				}); err != nil {
					h.Fatal(err)
				}

				tt.fault(h)

				ctx, cancel := context.WithTimeout(h.Context(), tt.deadline)
				defer cancel()
				if tt.direct {
					_ = node.CoordinatedShutdown().Run(ctx, cs.Requested) // Shutdown returns the same error
				}

				err := node.Shutdown(ctx)

				if waited := waits.Load() > 0; err != nil || !flushed.Load() || waited != tt.waits {
					h.Errorf("got %v, flushed: %v, waited: %v, want nil, true, %v", err, flushed.Load(), waited, tt.waits)
				}
			})
		})
	}
}
