package scenario

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
	"github.com/holdfast-go/holdfast/problems"
)

func TestUnreportedFailures(t *testing.T) {
	for name, c := range map[string]struct {
		seconds, oneIn int
		heard          []check.Heard
		want           int
	}{
		"silent":   {35, 5, nil, 1},
		"reported": {35, 5, []check.Heard{{Began: 30 * time.Second, From: 30 * time.Second, To: time.Minute}}, 0},
		"earlier":  {35, 5, []check.Heard{{To: time.Second}}, 1},
		"short":    {25, 1, nil, 0},
		"few":      {60, 10, nil, 0},
	} {
		records := make([]load.Record, 1000) // ten per second; the failures start after 20 s
		for i := range records {
			records[i] = load.Record{Done: time.Duration(i) * time.Second / 10, Class: load.Refused}
			if i >= 200 && i < 200+10*c.seconds && i%c.oneIn == 0 {
				records[i].Class = load.Unknown
			}
		}
		if got := findUnreported(records, c.heard); len(got) != c.want {
			t.Errorf("%s: got %v, want %d violations", name, got, c.want)
		}
	}
}

func TestProblemWithoutFault(t *testing.T) {
	o := &operator{heard: []check.Heard{{Problem: problems.Problem{Kind: problems.CallsFailing}, From: time.Second, To: time.Second}}}
	if got := o.falseAlarms(&report.Result{Took: time.Minute}); len(got) != 1 {
		t.Errorf("got %v, want one violation", got)
	}
	o.paces = []pace{{time.Second, 2 * busy}}
	if got := o.falseAlarms(&report.Result{Took: time.Minute}); len(got) != 0 {
		t.Errorf("got %v on a busy machine, want no violation", got)
	}
}
