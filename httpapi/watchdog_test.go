package httpapi_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
)

// loop turns when it is poked, unless it is stuck.
type loop struct {
	turns atomic.Uint64
	stuck atomic.Bool
}

func (l *loop) poke() {
	if !l.stuck.Load() {
		l.turns.Add(1)
	}
}

func startWatchdog(t *testing.T, loops map[string]*loop) *httpapi.Watchdog {
	t.Helper()
	w, err := httpapi.NewWatchdog(httpapi.WatchdogConfig{Bound: 10 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	for name, l := range loops {
		if err := w.Watch(name, l.poke, l.turns.Load); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = w.Run(ctx) })
	t.Cleanup(func() { cancel(); wg.Wait() })
	return w
}

func TestStuckLoopIsReportedAfterLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		steer, watch := &loop{}, &loop{}
		w := startWatchdog(t, map[string]*loop{"steer": steer, "cluster": watch})
		time.Sleep(time.Minute)
		if err := w.Check(t.Context()); err != nil {
			t.Errorf("while both turn got %v", err)
		}

		steer.stuck.Store(true)
		time.Sleep(9 * time.Second)
		if err := w.Check(t.Context()); err != nil {
			t.Errorf("within the bound got %v", err)
		}

		time.Sleep(3 * time.Second)
		err := w.Check(t.Context())
		if err == nil || !strings.Contains(err.Error(), "the steer loop has made no progress for 1") || strings.Contains(err.Error(), "cluster") {
			t.Errorf("after the bound got %v, want the steer loop", err)
		}

		steer.stuck.Store(false)
		time.Sleep(time.Second)
		synctest.Wait()
		if err := w.Check(t.Context()); err != nil {
			t.Errorf("after it went on got %v", err)
		}
	})
}

// A process that was stopped for a minute sees one late tick, not sixty: its
// loops have had no time either.
func TestStarvationIsNotReportedAsHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &loop{}
		w := startWatchdog(t, map[string]*loop{"steer": l})
		time.Sleep(1500 * time.Millisecond)
		l.stuck.Store(true)
		// Ticks that nobody takes are dropped by the ticker. The bubble cannot stop
		// the watchdog's goroutine, so the lock that it takes in turns stands for it.
		release := make(chan struct{})
		if err := w.Watch("paused", func() { <-release }, func() uint64 { return 0 }); err != nil {
			t.Fatal(err)
		}

		time.Sleep(time.Minute)
		l.stuck.Store(false)
		close(release)
		synctest.Wait()
		if err := w.Check(t.Context()); err != nil {
			t.Errorf("right after the pause got %v", err)
		}
	})
}

func TestInvalidWatchdogIsRejected(t *testing.T) {
	for _, d := range []time.Duration{-1, time.Second, 5500 * time.Millisecond} {
		if _, err := httpapi.NewWatchdog(httpapi.WatchdogConfig{Bound: d}); err == nil {
			t.Errorf("bound %v got no error", d)
		}
	}
	w, err := httpapi.NewWatchdog(httpapi.WatchdogConfig{})
	if err != nil {
		t.Fatal(err)
	}
	l := &loop{}
	if w.Watch("", l.poke, l.turns.Load) == nil || w.Watch("x", nil, l.turns.Load) == nil || w.Watch("x", l.poke, nil) == nil {
		t.Error("a loop without name or functions is watched")
	}
}
