package sharding

import (
	"runtime"
	"testing"
	"time"
)

// runCalls returns how many calls run here, if each of these is measured.
func (m *inlinePolicy) runCalls(calls int, alone bool, took func(n int) time.Duration) (here int) {
	for n := range calls {
		if m.claimInlineRun() {
			here++
			m.record(took(n), alone)
		}
	}
	return here
}

func each(took time.Duration) func(int) time.Duration { return func(int) time.Duration { return took } }

func TestSlowMethodsDoNotRunInline(t *testing.T) {
	m := &inlinePolicy{}
	if got := m.runCalls(100, true, each(time.Microsecond)); got != 100 {
		t.Errorf("got %d of 100 short calls here, want all", got)
	}
	if got := m.runCalls(100_000, true, each(time.Second)); got > 100 {
		t.Errorf("got %d of 100,000 long calls here, want few", got)
	}
	m.runCalls(maxPenalty, true, each(time.Microsecond))
	if got := m.runCalls(100, true, each(time.Microsecond)); got != 100 {
		t.Errorf("got %d of 100 calls here that are short again, want all", got)
	}
}

func TestOccasionallySlowMethodsDoNotRunInline(t *testing.T) {
	m := &inlinePolicy{}
	got := m.runCalls(100_000, false, func(n int) time.Duration {
		if n%50 == 0 {
			return time.Millisecond
		}
		return time.Nanosecond
	})
	if got > 5000 {
		t.Errorf("got %d of 100,000 calls here, of which every 50th takes long, want few", got)
	}
}

func TestSimultaneousCallsUseMultipleProcessors(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, c := range []struct {
		processors int
		alone, all bool
	}{{2, false, true}, {16, false, false}, {16, true, true}} {
		runtime.GOMAXPROCS(c.processors)
		m := &inlinePolicy{}
		if got := m.runCalls(1000, c.alone, each(3*time.Microsecond)); (c.all && got != 1000) || (!c.all && got > 10) {
			t.Errorf("%+v: got %d of 1,000 calls here", c, got)
		}
	}
}
