package sharding_test

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

func TestSessionLossDuringStartPreventsCall(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, put := logType()
		typ.starting = func() error { // as with a slow store
			elapse(time.Second)
			return nil
		}
		owner := newWorld(t, 1, nil, typ).Nodes[0]
		go func() {
			elapse(500 * time.Millisecond)
			owner.SetSession(false)
			elapse(time.Second)
			owner.SetSession(true)
		}()
		// Asked again by itself, and run once the session is back.
		if got, err := put.Ask(within(t, 5*time.Second), owner, "e", note{N: 7}); err != nil || got != 7 {
			t.Errorf("got %d, %v, want 7", got, err)
		}
		typ.check(t)
	})
}

// A node that stops at once owns shards that it has not started yet.
func TestImmediateStopReleasesAllShards(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, _ := logType()
		typ.Shards = 1000
		w := newWorld(t, 1, nil, typ)
		w.Nodes[0].End()
		w.Read(func(in placement.Input) {
			if got := in.Table.Owned(w.Nodes[0].ID); got != 0 {
				t.Errorf("got %d shards that the node still owns, want 0", got)
			}
		})
	})
}
