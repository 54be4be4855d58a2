package failures

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestShareOfFailures(t *testing.T) {
	for _, c := range []struct {
		gap       time.Duration
		successes int // per failure
		want      bool
	}{{time.Second, 9, true}, {time.Second, 50, false}, {5 * time.Minute, 0, true}, {time.Hour, 0, false}, {time.Millisecond, 0, false}} {
		synctest.Test(t, func(t *testing.T) {
			tracker, op := new(Tracker), Operation{Type: "a", Method: "m"}
			for i := range 2 * maxEntities {
				tracker.Failed(op, Failure{ID: strconv.Itoa(i)})
				for range c.successes {
					tracker.Succeeded(op, "healthy")
				}
				time.Sleep(c.gap)
				if got := len(tracker.Persistent(time.Now())) > 0; i >= persistent && got != c.want {
					t.Fatalf("%+v: got %v after %d failures", c, got, i+1)
				}
			}

			id := strconv.Itoa(1000)
			if n := testing.AllocsPerRun(10, func() { tracker.Succeeded(op, id) }); n > 0 {
				t.Errorf("got %v allocations for a success, want none", n)
			}
			if got := tracker.Persistent(time.Now().Add(2 * maxQuiet)); len(got) > 0 || !tracker.Idle() {
				t.Errorf("%+v: got %v in the end, want an idle tracker", c, got)
			}
		})
	}
}
