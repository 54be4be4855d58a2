package sharding_test

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

// A slow AfterCall must not let a reply leave a node that has lost its session in the meantime.
func TestSessionLostDuringAfterCall(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, add := tallyType()
		later := sharding.Handle(typ, "later", func(*tally, int) (int, error) {
			return 0, sharding.Later(func(reply func(any, error)) { go reply(1, nil) })
		})
		w := newWorld(t, 1, func(c *sharding.Config) {
			c.AfterCall = map[string]func(context.Context, sharding.FinishedCall){
				"tally": func(context.Context, sharding.FinishedCall) { elapse(time.Second) },
			}
		}, typ)

		direct, deferred := asking(t.Context(), add, w.Nodes[0], "a", 1), asking(t.Context(), later, w.Nodes[0], "b", 1)
		w.Nodes[0].SetSession(false)
		wantCode(t, <-direct, sharding.Lost)
		wantCode(t, <-deferred, sharding.Lost)
	})
}
