package awake

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestClockStandsStillWhileTheProcessIsStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Clock
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go c.Run(ctx)
		synctest.Wait()
		began := c.Now()
		time.Sleep(3 * time.Second)
		if got := c.Since(began); got != 3*time.Second {
			t.Errorf("got %v, want the 3s for which the process ran", got)
		}

		// As after SIGSTOP: the last tick was 16 s ago.
		c.mu.Lock()
		c.seen = c.seen.Add(-16 * time.Second)
		c.mu.Unlock()
		if got := c.Since(began); got < -13*time.Second || got > -13*time.Second+tick {
			t.Errorf("got %v, want 3s less the 16s of the pause, which did not pass here", got)
		}
		if got := time.Since(c.Woke()); got > tick {
			t.Errorf("got the end of the pause %v ago, want it now", got)
		}
	})
}

func TestWaitReturnsOnEventOrTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, done := time.Now(), make(chan struct{})
		if Wait(done, 2100*time.Millisecond) || time.Since(began) != 2100*time.Millisecond {
			t.Errorf("got an end after %v, want none within 2.1s", time.Since(began))
		}
		time.AfterFunc(time.Second, func() { close(done) })
		began = time.Now()
		if !Wait(done, time.Minute) || time.Since(began) != time.Second {
			t.Errorf("got %v, want the end after 1s", time.Since(began))
		}
		if !Wait(done, 0) {
			t.Error("got no end after it, want it noticed without any time left")
		}
	})
}

func TestUnstartedClockUsesOrdinaryTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Clock
		began := c.Now()
		time.Sleep(time.Minute)
		if got := c.Since(began); got != time.Minute {
			t.Errorf("got %v, want 1m0s", got)
		}
	})
}

func TestContextExpiresAfterAwakeTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := WithTimeout(t.Context(), 3*time.Second)
		<-ctx.Done()
		if got := context.Cause(ctx); !errors.Is(got, context.DeadlineExceeded) || time.Since(began) != 3*time.Second {
			t.Errorf("got %v after %v, want the deadline after 3s", got, time.Since(began))
		}
		cancel()
		ctx, cancel = WithTimeout(t.Context(), time.Hour)
		cancel()
		<-ctx.Done()
	})
}
