package admission

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// runClients lets clients repeat an operation for d, and returns how many attempts have succeeded and failed.
func runClients(f *Flow, clients int, timeout, d time.Duration, work func()) (succeeded, failed int64) {
	var good, bad atomic.Int64
	var running sync.WaitGroup
	started := time.Now()
	for range clients {
		running.Go(func() {
			for time.Since(started) < d {
				next := time.Now().Add(time.Second) // a rejected client backs off
				if attempt(f, timeout, work) {
					good.Add(1)
					continue
				}
				bad.Add(1)
				time.Sleep(time.Until(next))
			}
		})
	}
	running.Wait()
	return good.Load(), bad.Load()
}

// If a store loses most of its capacity while the concurrency stays the same, the knee takes its queue for a slowdown.
func TestFloodAtConstantConcurrency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, timeout, capacity, seconds = 200, 3 * time.Second, 40, 60
		started, limited := time.Now(), &store{slots: make(chan struct{}, 4), latency: 100 * time.Millisecond}
		work := func() {
			if time.Since(started) == 0 {
				time.Sleep(limited.latency)
			} else {
				limited.work()
			}
		}

		got, _ := runClients(new(Gate).NewStoreFlow(func() time.Duration { return 300 * time.Millisecond }), clients, timeout, seconds*time.Second, work)
		if want := int64(capacity * seconds * 6 / 10); got < want {
			t.Errorf("got %d operations in time, want at least %d", got, want)
		}
	})
}

// If a store is slow but has spare capacity, callers that it is too slow for must not cause others to be rejected.
func TestLateCallersOnSlowStore(t *testing.T) {
	for _, tt := range []struct {
		name       string
		impatient  int
		lag        time.Duration
		sharesFlow bool
	}{
		{"store reports no lag", 200, 0, false},
		{"lag explains the latency", 200, time.Second, false},
		{"few late callers", 20, 300 * time.Millisecond, false},
		{"patient callers of the same type", 200, 300 * time.Millisecond, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			g, lag := new(Gate), func() time.Duration { return tt.lag }
			late, other := g.NewStoreFlow(lag), g.NewStoreFlow(lag)
			if tt.sharesFlow {
				other = late
			}
			for _, f := range []*Flow{late, other} {
				runClients(f, 250, time.Second, time.Second, func() { time.Sleep(50 * time.Millisecond) })
			}

			slow := func() { time.Sleep(2 * time.Second) }
			var impatient sync.WaitGroup
			impatient.Go(func() { runClients(late, tt.impatient, time.Second, time.Minute, slow) })
			succeeded, failed := runClients(other, 30, 3*time.Second, time.Minute, slow)
			impatient.Wait()

			if failed > 0 || succeeded != 30*30 {
				t.Errorf("%s: got %d successes and %d failures, want 900 and none", tt.name, succeeded, failed)
			}
		})
	}
}

// Started work cannot be rejected on arrival, so it waits until it is stale. It must then still have time for the store.
func TestStartedWorkOnSlowStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, now := new(Gate).NewFlow(), time.Now()
		w := &waiter{Caller: Caller{Deadline: now.Add(4 * time.Second), Started: true}, entered: now}
		for latency, want := range map[float64]time.Duration{0: 2 * time.Second, 0.5: 1500 * time.Millisecond, 3: time.Second} {
			f.window.latency = latency
			if f.isStale(w, now.Add(want)) || !f.isStale(w, now.Add(want+time.Millisecond)) {
				t.Errorf("at a latency of %v s: the work must become stale after %v", latency, want)
			}
		}
	})
}

func TestLatenessIgnoresOutage(t *testing.T) {
	var l lateness
	began := time.Now()
	for n := range 100 {
		if l.addSlow(began.Add(10*time.Second+time.Duration(n)*100*time.Millisecond), began, Call{began, began.Add(time.Second)}) {
			t.Fatal("operations that have waited for the same outage count as a flood")
		}
	}
}
