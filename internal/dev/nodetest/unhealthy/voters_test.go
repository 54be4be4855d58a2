//go:build system

package unhealthy

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
)

func withMaxVoters(nodes, limit int) holdfasttest.Config {
	return holdfasttest.Config{Nodes: nodes, Configure: func(_ int, c *holdfast.Config) { c.SplitBrain.MaxVoters = limit }}
}

func TestVotersLeaveDuringStoreOutage(t *testing.T) {
	for _, tt := range []struct{ nodes, limit, leaving int }{{3, 0, 2}, {4, 0, 2}, {6, 0, 3}, {9, 0, 3}, {10, 0, 5}, {9, 9, 6}} {
		for _, interval := range []time.Duration{0, time.Second, 5 * time.Second} {
			t.Run(fmt.Sprintf("%+v every %v", tt, interval), func(t *testing.T) {
				runHotel(t, withMaxVoters(tt.nodes, tt.limit), func(h hotel) { h.stopVotersInOutage(tt.nodes, tt.leaving, interval) })
			})
		}
	}
}

// The waiting voters must not give up while they have no leader, or while another one is slow to respond.
func TestStallDuringVoteHandover(t *testing.T) {
	for stalled := range 3 {
		t.Run(fmt.Sprint("node ", stalled), func(t *testing.T) {
			runHotel(t, holdfasttest.Config{}, func(h hotel) {
				h.Go(func(context.Context) {
					time.Sleep(10 * time.Second)
					h.Pause(stalled, 1200*time.Millisecond)
				})
				h.stopVotersInOutage(3, 2, 0)
			})
		})
	}
}

// By default, the votes stay with the old nodes, which therefore outlive a majority of new ones.
func TestCrashOfMostMembers(t *testing.T) {
	runHotel(t, holdfasttest.Config{Nodes: 9}, func(h hotel) {
		for i := 5; i < 9; i++ {
			h.Replace(i)
		}
		time.Sleep(settleTime)
		want := 0
		for i := range 4 {
			want += countRooms(h.Node(i))
		}

		for i := 4; i < 9; i++ {
			h.Kill(i)
		}
		h.Heal()

		if got := h.addGuests(h.Node(0), 0); got != want {
			h.Errorf("got %d states, want %d", got, want)
		}
	})
}
