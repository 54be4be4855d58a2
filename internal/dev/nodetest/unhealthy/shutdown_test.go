package unhealthy

import (
	"context"
	"fmt"
	"strings"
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

// One of three voters waits only if another is silent and the deadline allows it. The program's tasks run in any case.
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

// stopVotersInOutage shuts down voters while the store is down for 30 s. The other nodes must keep running with all states.
func (h hotel) stopVotersInOutage(nodes, count int, interval time.Duration) {
	claim, err := h.Journal().ReadClaim(h.Context(), h.Node(0).ClusterName())
	if err != nil {
		h.Fatal(err)
	}
	var leaving, staying []*holdfast.Node
	for i := range nodes {
		if node := h.Node(i); len(leaving) < count && strings.Contains(fmt.Sprint(claim.Voters), string(node.Self().ID)) {
			leaving = append(leaving, node)
		} else {
			staying = append(staying, node)
		}
	}

	h.StoreDown(30 * time.Second)
	var stopped atomic.Int32
	for i, node := range leaving {
		h.Go(func(ctx context.Context) {
			time.Sleep(time.Duration(i) * interval)
			_ = node.Shutdown(ctx) // a voter that is not needed exits without being removed
			stopped.Add(1)
		})
	}
	time.Sleep(40 * time.Second)

	for _, node := range staying {
		if got := node.View().Generation; got != claim.Generation || node.Err() != nil {
			h.Fatalf("got generation %d and %v, want generation %d", got, node.Err(), claim.Generation)
		}
	}
	if got := h.addGuests(staying[0], 0); got != rooms || int(stopped.Load()) != count {
		h.Errorf("got %d states and %d stopped nodes, want %d and %d", got, stopped.Load(), rooms, count)
	}
}

func TestOneOfTwoLeavesDuringStoreOutage(t *testing.T) {
	runHotel(t, holdfasttest.Config{Nodes: 2}, func(h hotel) { h.stopVotersInOutage(2, 1, 0) })
}

// Voters stop promptly if the store is available, or if no member stays.
func TestVotersStopPromptly(t *testing.T) {
	for name, tt := range map[string]struct {
		leaving   int
		storeDown bool
		limit     time.Duration
	}{
		"most":                  {leaving: 2, limit: 500 * time.Millisecond},
		"all":                   {leaving: 3, limit: 1500 * time.Millisecond},
		"all without the store": {leaving: 3, storeDown: true, limit: 7 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			runHotel(t, holdfasttest.Config{}, func(h hotel) {
				if tt.storeDown {
					h.StoreDown(tt.limit + time.Second)
				}
				var stopped atomic.Int32
				for i := range tt.leaving {
					node := h.Node(i)
					h.Go(func(ctx context.Context) {
						_ = node.Shutdown(ctx) // the removal needs the store
						stopped.Add(1)
					})
				}

				time.Sleep(tt.limit)
				if got := int(stopped.Load()); got != tt.leaving {
					h.Errorf("got %d stopped nodes after %v, want %d", got, tt.limit, tt.leaving)
				}
			})
		})
	}
}
