package pacing

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const round = 100 * time.Millisecond

// conditions are the inputs of a Pacer.
type conditions struct {
	lateness             float64
	runnable, processors int
}

// node is a Pacer with a simulated scheduler and session.
type node struct {
	*Pacer

	now             atomic.Pointer[conditions]
	starts, started atomic.Int64
}

func newNode(t *testing.T, enabled bool, c conditions) *node {
	t.Helper()
	n := &node{}
	n.now.Store(&c)
	n.Pacer = New(Config{Enabled: enabled, Lateness: func() float64 { return n.now.Load().lateness }, OnStart: func() { n.starts.Add(1) }})
	n.readQueue = func() (int, int) { return n.now.Load().runnable, n.now.Load().processors }
	n.awaitRound = func() { time.Sleep(round) }
	t.Cleanup(func() { time.Sleep(2 * (round + rescuePause)) }) // lets the last round finish
	return n
}

// offer sends requests, and returns when each has started or is waiting.
func (n *node) offer(ctx context.Context, requests int) {
	for range requests {
		if n.TryRequest() {
			n.started.Add(1)
			continue
		}
		go func() {
			if n.AwaitRequest(ctx) {
				n.started.Add(1)
			}
		}()
	}
	synctest.Wait()
}

// countAfter sleeps, and returns the number of requests that have started since its previous call.
func (n *node) countAfter(d time.Duration) int {
	time.Sleep(d)
	synctest.Wait()
	return int(n.started.Swap(0))
}

func TestStartConditions(t *testing.T) {
	const all = 1000
	for name, tt := range map[string]struct {
		conditions

		want int
	}{
		"healthy":                    {conditions{0, 10, 2}, all},
		"election":                   {conditions{3, 10, 2}, all},
		"busy and slightly late":     {conditions{0.4, 800, 2}, all},
		"busy and late":              {conditions{0.5, 256, 2}, minTurns},
		"one processor":              {conditions{0.5, 256, 1}, minTurns},
		"burst":                      {conditions{0, burstQueue, 2}, minTurns},
		"burst without a session":    {conditions{1, burstQueue, 2}, minTurns / rescueShare},
		"short queue for many cores": {conditions{0.5, 2000, 16}, all},
		"long queue for many cores":  {conditions{0.5, 2048, 16}, 8 * minTurns},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for enabled, want := range map[bool]int{true: tt.want, false: all} {
					n := newNode(t, enabled, tt.conditions)
					n.offer(t.Context(), all)
					if tt.lateness >= criticalAt {
						time.Sleep(rescuePause)
					}
					if got := n.countAfter(round); got != want || (n.starts.Load() == 1) != (tt.want < all) {
						t.Errorf("enabled %t: got %d requests and %d notifications, want %d requests", enabled, got, n.starts.Load(), want)
					}
				}
			})
		})
	}
}

func TestPacingRelaxesAndStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, true, conditions{0.5, 256, 2})
		n.offer(t.Context(), 2000)
		n.now.Store(&conditions{0.5, 20, 2})

		n.countAfter(relaxEvery)
		if got := n.countAfter(round); got != 2*minTurns || n.OverloadedFor() >= 2*relaxEvery {
			t.Errorf("got %d turns after an overload of %v, want %d after about %v", got, n.OverloadedFor(), 2*minTurns, relaxEvery)
		}

		n.countAfter(relaxSteps * relaxEvery)
		n.offer(t.Context(), 20_000)
		if got := n.countAfter(0); got != 20_000 || n.OverloadedFor() != 0 {
			t.Errorf("got %d requests and an overload of %v, want no pacing", got, n.OverloadedFor())
		}
	})
}

func TestWaitingBurstContinuesPacing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, true, conditions{0, burstQueue, 2})
		n.offer(t.Context(), 6000)
		n.now.Store(&conditions{0.2, 20, 2})

		const lasts = 15 * time.Second
		n.countAfter(lasts)
		if got := n.countAfter(round); got != minTurns || n.OverloadedFor() != 0 {
			t.Errorf("got %d turns and an overload of %v, want %d and none", got, n.OverloadedFor(), minTurns)
		}

		// Requests may be dropped only if the session has been at risk.
		n.now.Store(&conditions{startAt, 20, 2})
		n.countAfter(round)
		if got := n.OverloadedFor(); got < lasts {
			t.Errorf("got an overload of %v after a late renewal, want at least %v", got, lasts)
		}
	})
}

func TestEarlierRateIsAdmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, true, conditions{0, 20, 2})
		for i := range 150 {
			n.offer(t.Context(), 100+i/140*900) // the spike starts a second before it is detected
			n.countAfter(round)
		}

		n.now.Store(&conditions{0.5, 256, 2})
		n.offer(t.Context(), 1000)
		if got := n.countAfter(round); got != 100 {
			t.Errorf("got %d turns, want 100", got)
		}

		n.now.Store(&conditions{criticalAt, 256, 2})
		if got := n.countAfter(round + rescuePause); got != minTurns {
			t.Errorf("got %d turns just before the session expires, want %d", got, minTurns)
		}
	})
}

func TestRoundsPauseOnlyWhileSessionIsAtRisk(t *testing.T) {
	for lateness, want := range map[float64]bool{criticalAt - 0.1: false, criticalAt: true} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, true, conditions{lateness, longQueue, 2})
			n.offer(t.Context(), minTurns)
			if paused := n.countAfter(round) == 0; paused != want {
				t.Errorf("lateness %v: got paused = %t, want %t", lateness, paused, want)
			}
		})
	}
}

// Clients that keep a short queue filled must not lock out new ones.
func TestConnectionsYieldOnlyToLongQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, true, conditions{0.5, 256, 2})
		n.offer(t.Context(), 2000)

		var accepted atomic.Int64
		go func() {
			for t.Context().Err() == nil {
				n.AwaitAccept(t.Context())
				accepted.Add(1)
			}
		}()

		for _, want := range []int64{minTurns / acceptShare, 1} {
			accepted.Store(0)
			n.countAfter(round)
			if got := accepted.Load(); got != want {
				t.Errorf("got %d connections in a round, want %d", got, want)
			}
			n.countAfter(longWait)
		}
	})
}

func TestCanceledCallersUseNoTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, true, conditions{0.5, 256, 2})
		ctx, cancel := context.WithTimeout(t.Context(), round/2)
		defer cancel()

		n.offer(ctx, 100)
		n.offer(t.Context(), 5)
		if got := n.countAfter(round); got != 5 {
			t.Errorf("got %d requests, want 5", got)
		}
	})
}

func TestRealRoundsServeAllCallers(t *testing.T) {
	p := New(Config{Enabled: true, Lateness: func() float64 { return 1 }, OnStart: func() {}})
	if !p.update(1, longQueue, 1) {
		t.Fatal("pacing has not started")
	}

	var wg sync.WaitGroup
	for range 500 {
		wg.Go(func() {
			p.AwaitAccept(t.Context())
			if !p.AwaitRequest(t.Context()) {
				t.Error("got no turn")
			}
		})
	}
	wg.Wait()
}
