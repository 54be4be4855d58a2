package telemetry

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// The lag reports the age of the oldest pending append, and statistics for a window of finished ones.
func TestLagCoversPendingAndRecentAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l lag
		after := func(d time.Duration) time.Time { time.Sleep(d); return time.Now() }
		if got := l.read(time.Now()); got != (JournalLag{Window: 10 * time.Second}) {
			t.Errorf("got %+v before any append", got)
		}

		first := l.begin(time.Now())
		second := l.begin(after(2 * time.Second))
		if got := l.read(after(time.Second)); got.Writing != 2 || got.Oldest != 3*time.Second || got.Appends != 0 {
			t.Errorf("got %+v, want two that are written, the oldest for 3s", got)
		}

		second.end(time.Now(), journal.ErrUnavailable)
		first.end(after(time.Second), nil)
		if got := l.read(time.Now()); got.Writing != 0 || got.Appends != 2 || got.Failed != 1 || got.Err != nil || got.Max != 4*time.Second || got.Mean != 2500*time.Millisecond {
			t.Errorf("got %+v, want two of 2.5s in the mean, one failed", got)
		}
		if got := l.read(after(11 * time.Second)); got.Appends != 0 || got.Max != 0 {
			t.Errorf("got %+v after the window, want nothing", got)
		}
	})
}

func TestCanceledAppendIsNoFailure(t *testing.T) {
	var l lag
	now, canceled := time.Now(), errors.Join(journal.ErrUnknown, context.Canceled)
	l.begin(now).end(now.Add(time.Millisecond), canceled)
	if got := l.read(now.Add(time.Second)); got.Err != nil || got.Failed != 0 || got.Writing != 0 {
		t.Errorf("got %+v, want no failure", got)
	}
	l.begin(now).end(now.Add(5*time.Second), canceled)
	if got := l.read(now.Add(5 * time.Second)); got.Err == nil {
		t.Errorf("got %+v, want the failure of an append that has waited for 5s", got)
	}
}
