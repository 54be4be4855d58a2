package turns

import (
	"testing"
	"time"
)

func TestMedian(t *testing.T) {
	for _, tt := range []struct {
		values []float64
		want   float64
	}{{[]float64{7}, 7}, {[]float64{9, 1}, 5}, {[]float64{3, 100, 2}, 3}, {[]float64{4, 1, 3, 2}, 2.5}} {
		if got := Median(tt.values); got != tt.want {
			t.Errorf("%v: got %v, want %v", tt.values, got, tt.want)
		}
	}
}

func TestCompareUsesNamedBaseline(t *testing.T) {
	rate := func(v float64) func(time.Duration) float64 { return func(time.Duration) float64 { return v } }
	o := Compare(t, Pace{Rounds: 3, Turn: time.Millisecond}, Side{Name: "a", Run: rate(10)}, Side{Name: "b", Run: rate(5)}, Side{Name: "c", Run: rate(1), Of: 1})
	for i, want := range []float64{1, 0.5, 0.2} {
		if o.Ratio[i] != want {
			t.Errorf("side %d: got ratio %v, want %v", i, o.Ratio[i], want)
		}
	}
}

// Each row is inserted exactly once, in order.
func TestDirectInsertsRowsInOrder(t *testing.T) {
	var seen [8]uint64
	d := Drive(t, len(seen), 3, func(rows []Row) error {
		for _, r := range rows {
			seen[r.Stream]++
			if r.Seq != seen[r.Stream]+3 {
				t.Errorf("stream %d: got %d, want %d", r.Stream, r.Seq, seen[r.Stream]+3)
			}
		}
		return nil
	})
	if rate := d.Run(t, 4)(5 * time.Millisecond); !(rate > 0) || d.Grouped() < 1 {
		t.Errorf("got %v a second in groups of %v", rate, d.Grouped())
	}
}
