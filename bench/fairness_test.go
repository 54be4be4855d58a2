package bench

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"
)

// shared is how three processes get on with one file.
type shared struct {
	// least is the appends of the process that did the fewest, by a third of all.
	least float64
	// longest is the longest wait of an append in any process.
	longest time.Duration
	rate    float64
}

func (s shared) figures() []float64 { return []float64{s.least, s.longest.Seconds(), s.rate} }

// fairness has three processes append to one SQLite file.
func fairness(tb testing.TB, callers int, turn time.Duration) shared {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "journal.sqlite")
	var specs []appender
	for i := range 3 {
		specs = append(specs, appender{Path: path, Type: fmt.Sprint("type-", i), Callers: callers})
	}

	total, least := 0, 0
	var s shared
	for i, a := range startAppenders(tb, specs...).turn(tb, turn) {
		tb.Logf("process %d: %d appends, longest wait %v", i, a.Count, a.Longest)
		if i == 0 || a.Count < least {
			least = a.Count
		}
		total += a.Count
		s.longest = max(s.longest, a.Longest)
	}
	s.least, s.rate = float64(3*least)/float64(total), float64(total)/turn.Seconds()
	return s
}

// BenchmarkFairness: of three processes that write to one SQLite file as fast as
// they can, none gets less than 0.8 of its share or waits for more than a second.
func BenchmarkFairness(b *testing.B) {
	for _, callers := range sizes(1, 64, 1024) {
		b.Run(fmt.Sprint("callers=", callers), func(b *testing.B) {
			for b.Loop() {
				s := fairness(b, callers, 5*time.Second)
				b.ReportMetric(s.least, "least-share")
				b.ReportMetric(s.longest.Seconds()*1e3, "ms-longest")
				b.ReportMetric(s.rate, "appends/s")
			}
			quiet(b)
		})
	}
}
