package sharding

import (
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
)

// An idle node reads its memory use less often, but the first reading after a burst restores the usual interval.
func TestMemoryWatchAfterBurst(t *testing.T) {
	runtime.GC()
	live, _ := admission.LiveMemory()
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(live + 2*ampleMemory))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))

	w, now := memoryWatch{memory: &nodeMemory{Memory: new(admission.Memory)}}, time.Now()
	check := func(when string, after, want time.Duration) {
		t.Helper()
		now = now.Add(after)
		if got := w.step(now); got != want {
			t.Errorf("%s: got the interval %v, want %v", when, got, want)
		}
	}
	check("after a collection", 0, memoryEvery)
	check("idle", time.Second, ampleEvery)

	burst := make([]byte, ampleMemory+32<<20)
	runtime.GC()
	check("after the burst", ampleEvery, memoryEvery)
	check("idle with little free memory", time.Second, memoryEvery)
	runtime.KeepAlive(burst)
}
