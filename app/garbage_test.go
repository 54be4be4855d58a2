package app

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

func TestPercentForGarbage(t *testing.T) {
	for name, tt := range map[string]struct {
		live, limit, garbage uint64
		want                 int
	}{
		"idle":               {8 << 20, 480 << 20, 80 << 10, 0},
		"busy":               {8 << 20, 480 << 20, 16 << 20, 200},
		"share of the limit": {8 << 20, 480 << 20, 1 << 30, 500},
		"no limit":           {8 << 20, math.MaxInt64, 1 << 30, 800},
		"large heap":         {200 << 20, 480 << 20, 1 << 30, 20},
	} {
		if got := (heapSample{live: tt.live, limit: tt.limit}).choosePercent(tt.garbage); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}

func TestCollectorKeepsChosenPercent(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(defaultPercent))
	for _, tt := range []struct {
		variable            string
		before, after, want int
	}{{"", 100, 0, littlePercent}, {"100", 100, 0, 100}, {"", 10, 0, 10}, {"", -1, 0, -1}, {"", 100, 70, 70}} {
		t.Setenv("GOGC", tt.variable)
		debug.SetGCPercent(tt.before)

		stop := tuneCollector(t.Context(), 512<<20)
		if tt.after != 0 {
			debug.SetGCPercent(tt.after)
		}
		stop()

		if got := readHeap().percent; got != tt.want {
			t.Errorf("got %d, want %+v", got, tt)
		}
	}
}

// A heap that becomes large returns to the initial percentage before the next tick.
func TestCollectorWithGrowingHeap(t *testing.T) {
	previous := debug.SetGCPercent(littlePercent)
	initial, ticks, done := readHeap(), make(chan time.Time), make(chan struct{})
	go func() {
		defer close(done)
		paceCollector(t.Context(), initial, ticks)
	}()
	t.Cleanup(func() {
		<-done
		debug.SetGCPercent(previous)
	})

	runtime.KeepAlive(make([]byte, maxAllowance))
	runtime.GC()
	ticks <- time.Now()
	waittest.Until(t, "the percentage rises", func() bool { return readHeap().percent > littlePercent })

	large := make([]byte, 4*maxAllowance)
	waittest.Until(t, "the percentage falls", func() bool {
		runtime.GC()
		return readHeap().percent == littlePercent
	})
	runtime.KeepAlive(large)
}

// A burst raises the percentage before the first tick.
func TestCollectorAtStartOfBurst(t *testing.T) {
	previous := debug.SetGCPercent(littlePercent)
	initial, done := readHeap(), make(chan struct{})
	go func() {
		defer close(done)
		paceCollector(t.Context(), initial, nil)
	}()
	t.Cleanup(func() {
		<-done
		debug.SetGCPercent(previous)
	})

	waittest.Until(t, "the percentage rises", func() bool {
		runtime.KeepAlive(make([]byte, maxAllowance))
		runtime.GC()
		return readHeap().percent > littlePercent
	})
}

// A program suspends the collector, and then restores a percentage that was raised only temporarily.
func TestCollectorAfterSuspension(t *testing.T) {
	previous := debug.SetGCPercent(littlePercent)
	initial, ticks, done := readHeap(), make(chan time.Time), make(chan struct{})
	go func() {
		defer close(done)
		paceCollector(t.Context(), initial, ticks)
	}()
	t.Cleanup(func() {
		<-done
		debug.SetGCPercent(previous)
	})
	tick := func() {
		select {
		case ticks <- time.Now():
		case <-done:
			t.Fatal("the pacer has stopped")
		}
	}

	runtime.KeepAlive(make([]byte, maxAllowance))
	runtime.GC()
	tick()
	waittest.Until(t, "the percentage rises", func() bool { return readHeap().percent > littlePercent })

	raised := debug.SetGCPercent(-1)
	tick()
	tick() // the previous tick has been handled
	debug.SetGCPercent(raised)

	waittest.Until(t, "the percentage falls", func() bool {
		tick()
		return readHeap().percent == littlePercent
	})
}
