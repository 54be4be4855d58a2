package unhealthy

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sbr"
)

// withStoreLostAfter returns a configuration whose nodes read Config.StoreLostAfter from limit when they start.
func withStoreLostAfter(nodes int, limit func() time.Duration) holdfasttest.Config {
	return holdfasttest.Config{Nodes: nodes, Configure: func(_ int, c *holdfast.Config) { c.StoreLostAfter = limit() }}
}

// wantExit waits for a node to exit, and checks that it takes at least from and at most to.
func (h hotel) wantExit(node *holdfast.Node, from, to time.Duration, cause error) {
	h.Helper()
	start := time.Now()
	select {
	case <-node.Done():
	case <-time.After(to):
	}
	if took := time.Since(start); took < from || !errors.Is(node.Err(), cause) {
		h.Errorf("got %v after %v, want %v after %v to %v", node.Err(), took, cause, from, to)
	}
}

// One of two nodes crashes during a failover of the database. The other one keeps running, and keeps its states.
func TestSurvivorOutwaitsStore(t *testing.T) {
	for victim := range 2 {
		t.Run(fmt.Sprint("node ", victim), func(t *testing.T) {
			runHotel(t, holdfasttest.Config{Nodes: 2}, func(h hotel) {
				survivor := h.Node(1 - victim)
				own := countRooms(survivor)

				h.StoreDown(30 * time.Second)
				time.Sleep(3 * time.Second)
				h.Kill(victim)
				time.Sleep(40 * time.Second)

				if err := survivor.Err(); err != nil {
					h.Fatalf("the survivor has exited: %v", err)
				}
				if got := h.addGuests(survivor, 0); got != own {
					h.Errorf("got %d states, want %d", got, own)
				}
			})
		})
	}
}

// The wait for the store has a limit, even if Config.StoreLostAfter has none.
func TestSurvivorExitsWithoutStore(t *testing.T) {
	for _, tt := range []struct {
		limit, from, to time.Duration
		cause           error
	}{
		{0, 55 * time.Second, 75 * time.Second, holdfast.ErrStoreLost},
		{-1, 13 * time.Second, 22 * time.Second, cluster.ErrLostQuorum},
	} {
		t.Run(tt.limit.String(), func(t *testing.T) {
			runHotel(t, withStoreLostAfter(2, func() time.Duration { return tt.limit }), func(h hotel) {
				h.StoreDown(time.Hour)
				h.Kill(1)
				h.wantExit(h.Node(0), tt.from, tt.to, tt.cause)
			})
		})
	}
}

// The other two nodes may have a quorum, so the store would not help the isolated one.
func TestMinorityDoesNotWaitForStore(t *testing.T) {
	runHotel(t, holdfasttest.Config{}, func(h hotel) {
		h.StoreDown(45 * time.Second)
		h.isolateNode(2)
		h.wantExit(h.Node(2), 13*time.Second, 22*time.Second, cluster.ErrLostQuorum)
	})
}

// The store would not help a survivor that its strategy stops.
func TestStoppedSideDoesNotWaitForStore(t *testing.T) {
	for name, rules := range map[string]holdfast.SplitBrain{
		"down-all":      {Strategy: sbr.DownAll{}},
		"static-quorum": {Strategy: sbr.StaticQuorum{QuorumSize: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			runHotel(t, holdfasttest.Config{Nodes: 2, Configure: func(_ int, c *holdfast.Config) { c.SplitBrain = rules }}, func(h hotel) {
				h.StoreDown(45 * time.Second)
				h.Cut(0, 1)
				h.wantExit(h.Node(0), 0, 22*time.Second, cluster.ErrLostQuorum)
			})
		})
	}
}

func TestShutdownInterruptsWaitForStore(t *testing.T) {
	runHotel(t, holdfasttest.Config{Nodes: 2}, func(h hotel) {
		h.StoreDown(time.Hour)
		h.Kill(1)
		time.Sleep(8 * time.Second)

		start := time.Now()
		_ = h.Node(0).Shutdown(h.Context()) // it cannot hand over its shards
		if took := time.Since(start); took > 20*time.Second {
			h.Errorf("got a shutdown of %v, want at most 20s", took)
		}
	})
}

// A rolling update can raise and lower Config.StoreLostAfter, and the new value then applies to the whole cluster.
func TestUpdateChangesStoreLostAfter(t *testing.T) {
	var limit atomic.Int64
	runHotel(t, withStoreLostAfter(3, func() time.Duration { return time.Duration(limit.Load()) }), func(h hotel) {
		update := func(d time.Duration) {
			limit.Store(int64(d))
			for i := range 3 {
				h.Replace(i)
			}
			time.Sleep(settleTime)
		}

		update(3 * time.Minute)
		node := h.Node(0)
		h.StoreDown(2 * time.Minute)
		time.Sleep(2*time.Minute + settleTime)
		if got := h.addGuests(node, 0); got != rooms {
			h.Errorf("got %d states after the outage, want %d", got, rooms)
		}

		update(0)
		if got := h.addGuests(h.Node(0), 0); got != rooms {
			h.Errorf("got %d states after the second update, want %d", got, rooms)
		}
		h.StoreDown(2 * time.Minute)
		h.wantExit(h.Node(0), 55*time.Second, 75*time.Second, holdfast.ErrStoreLost)
	})
}
