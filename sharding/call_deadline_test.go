package sharding_test

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

// checkedContext calls check whenever its Err is called.
type checkedContext struct {
	context.Context //nolint:containedctx // the parent context

	check func()
}

func (c checkedContext) Err() error {
	c.check()
	return c.Context.Err()
}

// The Err of a handler's context takes a lock that StartTimer holds while it waits for the slot's lock. A call that
// times out would therefore deadlock with StartTimer if it called Err under the slot's lock.
func TestContextIsNotReadUnderSlotLock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newWorker()
		n := newWorld(t, 1, nil, e.typ).Nodes[0]
		if err := e.work.Tell(t.Context(), n, "a", 5*time.Second); err != nil {
			t.Fatal(err)
		}

		elapse(time.Second)
		checks := 0
		ctx := checkedContext{within(t, 1234*time.Millisecond), func() {
			checks++
			if n.SlotLocked(e.work.Type(), "a") {
				t.Error("got a call of Err with the slot's lock held")
			}
		}}
		_, err := e.work.Ask(ctx, n, "a", 0)
		wantCode(t, err, sharding.Unavailable)
		if checks == 0 {
			t.Error("got no call of Err, want at least one")
		}
	})
}
