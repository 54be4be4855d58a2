package unhealthy

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// addSlowTasks adds shutdown tasks that take 13 s in total, and returns a count of the unfinished tasks.
func (h hotel) addSlowTasks(node *holdfast.Node) *atomic.Int32 {
	var unfinished atomic.Int32
	for phase, takes := range map[string]time.Duration{
		cs.ServiceRequestsDone:        9 * time.Second,
		cs.ServiceStop:                2 * time.Second,
		cs.BeforeActorSystemTerminate: 2 * time.Second,
	} {
		unfinished.Add(1)
		if _, err := node.CoordinatedShutdown().AddTask(phase, "flush", 0, func(ctx context.Context) error {
			if wait.Sleep(ctx, takes) {
				unfinished.Add(-1)
			}
			return nil
		}); err != nil {
			h.Fatal(err)
		}
	}
	return &unfinished
}

// The store stays down, so one of two voters waits for as long as it may.
func TestVoteLeavesTimeForTasks(t *testing.T) {
	for name, tt := range map[string]struct {
		deadline, atLeast time.Duration
		direct            bool
	}{
		"no time to wait": {deadline: 18 * time.Second},
		"Shutdown":        {deadline: 30 * time.Second, atLeast: 25 * time.Second},
		"Run":             {deadline: time.Minute, atLeast: 45 * time.Second, direct: true},
	} {
		t.Run(name, func(t *testing.T) {
			runHotel(t, holdfasttest.Config{Nodes: 2}, func(h hotel) {
				node := h.Node(0)
				unfinished := h.addSlowTasks(node)
				h.StoreDown(tt.deadline)

				start := time.Now()
				ctx, cancel := context.WithTimeout(h.Context(), tt.deadline)
				defer cancel()
				if tt.direct {
					_ = node.CoordinatedShutdown().Run(ctx, cs.Requested) // Shutdown returns the same error
				}
				err := node.Shutdown(ctx)

				if took := time.Since(start); err != nil || unfinished.Load() > 0 || took < tt.atLeast {
					h.Errorf("got %v and %d unfinished tasks after %v, want none after at least %v", err, unfinished.Load(), took, tt.atLeast)
				}
			})
		})
	}
}

// The time limits of the tasks exceed the deadline, but a handover during a partition still takes precedence.
func TestSilentVoterWithTasks(t *testing.T) {
	for leaving := range 3 {
		runHotel(t, holdfasttest.Config{}, func(h hotel) {
			node, healthy := h.Node(leaving), h.Node((leaving+1)%3)
			generation := healthy.View().Generation
			for _, phase := range cs.Standard() {
				if _, err := node.CoordinatedShutdown().AddTask(phase.Name, "quick", 0, func(context.Context) error { return nil }); err != nil {
					h.Fatal(err)
				}
			}

			h.isolateNode((leaving + 2) % 3)
			ctx, cancel := context.WithTimeout(h.Context(), 30*time.Second)
			defer cancel()
			err := node.Shutdown(ctx)
			time.Sleep(15 * time.Second)

			if got := healthy.View().Generation; err != nil || got != generation || healthy.Err() != nil {
				h.Errorf("node %d: got %v, generation %d and %v, want generation %d", leaving, err, got, healthy.Err(), generation)
			}
		})
	}
}

// Three of five voters stay, so the second one to leave need not outlast the outage.
func TestSpareVoterDoesNotAwaitStore(t *testing.T) {
	runHotel(t, holdfasttest.Config{Nodes: 5}, func(h hotel) {
		first, second, staying := h.Node(3), h.Node(4), h.Node(0)
		h.StoreDown(30 * time.Second)

		start := time.Now()
		err := errors.Join(first.Shutdown(h.Context()), second.Shutdown(h.Context()))
		if took := time.Since(start); err != nil || took > 25*time.Second {
			h.Errorf("got %v after %v, want nil within 25s", err, took)
		}

		time.Sleep(settleTime)
		if got := h.addGuests(staying, 0); got != rooms {
			h.Errorf("got %d states, want %d", got, rooms)
		}
	})
}
