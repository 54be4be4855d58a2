package pacing

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestThrottleShortensRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cost = 80 * time.Millisecond
		n := newNode(t, true, conditions{criticalAt, 100, 2})
		var longest time.Duration
		n.awaitRound = func() {
			synctest.Wait() // otherwise some requests of this round would count toward the next
			d := time.Millisecond + time.Duration(n.started.Swap(0))*cost
			longest = max(longest, d)
			time.Sleep(d)
			synctest.Wait()
		}
		n.TryRequest()
		n.now.Store(&conditions{0, 2, 2})

		done := make(chan bool)
		for range 500 {
			go func() {
				ok := n.AwaitRequest(t.Context())
				n.started.Add(1)
				done <- ok
			}()
		}
		for range 500 {
			<-done
		}

		if longest < cost || longest > 2*longRound {
			t.Errorf("the longest round took %v, want %v to %v", longest, cost, 2*longRound)
		}
	})
}

func TestThrottleNeverAddsTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, true, conditions{criticalAt, 100, 2})
		n.offer(t.Context(), 100*minTurns)
		n.now.Store(&conditions{continueAt, 100, 2})
		n.countAfter(50*round + round/2)

		if got := n.countAfter(round); got != minTurns {
			t.Errorf("got %d requests in one round, want %d", got, minTurns)
		}
		time.Sleep(100 * round)
	})
}

// A healthy node with many clients always has more waiting requests than the fewest turns.
func TestThrottleEndsOnBusyHealthyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, true, conditions{criticalAt, 100, 2})
		n.TryRequest()
		n.now.Store(&conditions{0, 100, 2})

		for range 2 * relaxSteps * relaxEvery / round {
			n.offer(t.Context(), 2*minTurns)
			time.Sleep(round)
		}
		if d := n.OverloadedFor(); d != 0 {
			t.Errorf("got an overload of %v, want none", d)
		}
	})
}

// Goroutines that are not requests keep the rounds long, so fewer turns would only harm the requests.
func TestThrottleGivesUpWithoutEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, true, conditions{criticalAt, 100, 2})
		n.awaitRound = func() { time.Sleep(longRound) }
		n.offer(t.Context(), 1000)

		if got := n.countAfter(trialPeriod); got > int(trialPeriod/longRound) {
			t.Errorf("got %d requests during the trial, want one per round", got)
		}
		if got := n.countAfter(4 * time.Second); got < 900 {
			t.Errorf("got %d requests after the trial, want the rest", got)
		}
	})
}

func TestShortQueueIsNotThrottledWhileSessionHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, true, conditions{criticalAt - 0.1, longQueue - 1, 2})
		n.offer(t.Context(), 1000)
		if got := n.countAfter(0); got != 1000 {
			t.Errorf("got %d requests, want all", got)
		}
	})
}
