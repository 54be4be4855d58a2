package sharding

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestFrequentAsksAreCountedAndSampled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &Regions{began: time.Now().Add(-time.Hour)}
		var a askStats
		const n = 100 * window
		for i := range n {
			timing := r.beginAsk(&a)
			var failure *Error
			if i%10 == 0 {
				failure = &Error{Code: Rejected}
			}
			r.endAsk(&a, timing, failure)
		}

		s := a.snapshot()
		if s.Succeeded != n*9/10 || s.Failed[Rejected] != n/10 {
			t.Errorf("got %d ok and %d rejected, want %d and %d", s.Succeeded, s.Failed[Rejected], n*9/10, n/10)
		}
		if a.mask.Load() == 0 {
			t.Error("got every ask timed at a high rate, want a sample")
		}
		if got := float64(s.Timed()); got < 0.9*n || got > 1.1*n {
			t.Errorf("got %v asks in the histogram, want about %d", got, n)
		}

		// A slow window has every ask timed again.
		a.windowStart.Store(0)
		for a.mask.Load() != 0 {
			r.endAsk(&a, timed{}, nil)
			a.windowStart.Store(0)
		}

		before := a.snapshot()
		for range 10 {
			r.endAsk(&a, r.beginAsk(&a), &Error{Code: "of a newer version"})
		}
		after := a.snapshot()
		if got := after.Timed() - before.Timed(); got != 10 {
			t.Errorf("got %d of 10 asks timed, want all", got)
		}
		if got := after.Failed[Stopped]; got != 10 {
			t.Errorf("got %d asks with an unknown code, want them counted", got)
		}
	})
}

func TestBoundsGrow(t *testing.T) {
	b := LatencyBounds()
	for i := 1; i < len(b); i++ {
		if b[i] <= b[i-1] {
			t.Errorf("bound %d is %s, after %s", i, b[i], b[i-1])
		}
	}
	if len(b)+1 != latencyBuckets {
		t.Errorf("got %d bounds for %d buckets", len(b), latencyBuckets)
	}
}
