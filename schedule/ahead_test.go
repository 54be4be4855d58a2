package schedule

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/wiring/scheduled"
)

func TestProgressAheadOfClock(t *testing.T) {
	daily, err := parse("0 3 * * *", "UTC")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	on := func(days int) time.Time { return time.Date(2030, 1, 1+days, 3, 0, 0, 0, time.UTC) }
	ran := func(due time.Time) *scheduled.Run {
		return &scheduled.Run{Due: due, Finished: due, Outcome: scheduled.Succeeded}
	}
	skipped := func(due time.Time) *scheduled.Run {
		return &scheduled.Run{Due: due, Finished: now, Outcome: scheduled.Skipped}
	}
	manual := &scheduled.Run{Due: now, Finished: now, Outcome: scheduled.Succeeded, Manual: true}

	for name, c := range map[string]struct {
		progress
		want bool
	}{
		"new":                             {progress{Done: now}, false},
		"steady clock":                    {progress{Done: on(0), Last: ran(on(0))}, false},
		"no occurrence is affected":       {progress{Done: now.Add(time.Hour)}, false},
		"skipped in advance":              {progress{Done: on(400), Last: skipped(on(400))}, false},
		"manual run after skips":          {progress{Done: on(14), Last: manual}, false},
		"ran with a wrong clock":          {progress{Done: on(1), Last: ran(on(1))}, true},
		"created with a wrong clock":      {progress{Done: on(400)}, true},
		"changed with a wrong clock":      {progress{Done: on(400), Last: ran(on(0))}, true},
		"skipped before a wrong clock":    {progress{Done: on(400), Last: skipped(on(1))}, true},
		"manual run after a wrong clock":  {progress{Done: on(400), Last: manual}, true},
		"only a manual run was too early": {progress{Done: on(0), Last: &scheduled.Run{Finished: on(400), Manual: true}}, false},
	} {
		if got := c.isAhead(daily, now); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
