package sharding

import (
	"testing"
	"time"
)

func TestProcessPauseCausesNoStuckEntities(t *testing.T) {
	began := time.Unix(0, 0)
	run := &callContext{}
	l := stuckWatch{runs: map[*callContext]observedRun{run: {since: began}}}
	for _, tt := range []struct{ at, ran time.Duration }{
		{1 * time.Second, 1 * time.Second},
		{2 * time.Second, 2 * time.Second},
		{19 * time.Second, 3 * time.Second}, // it was stopped for 16 s
		{20 * time.Second, 4 * time.Second},
		{21500 * time.Millisecond, 5500 * time.Millisecond}, // a busy machine is no pause
	} {
		now := began.Add(tt.at)
		l.skipPause(now)
		if got := now.Sub(l.runs[run].since); got != tt.ran {
			t.Errorf("after %v: got a run of %v, want %v", tt.at, got, tt.ran)
		}
	}
}
