package diagnosis

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

func TestRejectionDuringOutageIsNoOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &Watch{pace: &pace{}}
		w.Overloaded("account", sharding.BottleneckStore)
		w.outage.record(time.Now())
		time.Sleep(time.Second)
		w.Overloaded("account", sharding.BottleneckStore) // a call from the outage's backlog
		if got := w.checkOverload(t.Context(), time.Now()); len(got) > 0 {
			t.Errorf("got %+v, want no problem", got)
		}
		time.Sleep(explains)
		w.Overloaded("account", sharding.BottleneckStore)
		if got := w.checkOverload(t.Context(), time.Now()); len(got) != 1 {
			t.Errorf("after the outage: got %+v, want one problem", got)
		}
	})
}

func TestStarvedNodeDoesNotBlameStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &Watch{pace: &pace{left: func() time.Duration { return 0 }, throttled: func() time.Duration { return 0 }}}
		poll := func(lateBy time.Duration, rejects bool) int {
			if rejects {
				w.Overloaded("account", sharding.BottleneckStore)
			}
			time.Sleep(often)
			w.pace.recordDelay(time.Now(), lateBy)
			return len(w.checkOverload(t.Context(), time.Now()))
		}
		for w.pace.starved.IsZero() {
			poll(2*late, false)
		}

		for !w.pace.starved.IsZero() {
			if poll(0, true) > 0 {
				t.Fatal("a rejection by a starved node is reported as an overloaded store")
			}
		}

		if got := poll(0, true); got != 1 {
			t.Errorf("got %d problems for a rejection after the node has recovered, want 1", got)
		}
	})
}
