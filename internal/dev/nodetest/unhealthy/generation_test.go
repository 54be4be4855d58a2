package unhealthy

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
)

// Calls arrive while the survivor of two nodes has no session. Earlier calls with deferred replies must not block them.
func TestCrashInPairWithDeferredReplies(t *testing.T) {
	for victim := range 2 {
		t.Run(fmt.Sprint("node ", victim), func(t *testing.T) {
			runHotel(t, holdfasttest.Config{Nodes: 2}, func(h hotel) {
				survivor := h.Node(1 - victim)
				own := countRooms(survivor)

				polls, stop := context.WithTimeout(h.Context(), time.Hour)
				defer stop()
				for id := range rooms {
					h.Go(func(context.Context) { _, _ = h.poll.Ask(polls, survivor, strconv.Itoa(id), 0) })
				}
				time.Sleep(time.Second)

				h.StoreDown(5 * time.Second)
				h.Kill(victim)
				time.Sleep(4 * time.Second)

				start := time.Now()
				if got := h.addGuests(survivor, 0); got != own || time.Since(start) > 10*time.Second {
					h.Errorf("got %d states after %v, want %d within 10s", got, time.Since(start), own)
				}
			})
		})
	}
}

// The survivor's table still lists it as an owner, but the majority had taken and served its shards before it crashed.
func TestOutdatedStatesAfterLostMajority(t *testing.T) {
	runHotel(t, holdfasttest.Config{}, func(h hotel) {
		survivor := h.Node(2)
		h.isolateNode(2)
		time.Sleep(4 * time.Second)
		h.addGuests(h.Node(0), 1)

		h.Kill(0)
		h.Kill(1)
		h.Heal()

		if got := h.addGuests(survivor, 0); got != 0 {
			h.Errorf("got %d outdated states, want none", got)
		}
	})
}
