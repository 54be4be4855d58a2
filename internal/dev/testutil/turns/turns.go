package turns

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Pace is how long a comparison takes: rounds, and the turn of a side in each.
type Pace struct {
	Rounds int
	Turn   time.Duration
	// CPU is the processor time used so far, nil when it cannot be known.
	CPU func() time.Duration
}

// Side is one of the things that are compared.
type Side struct {
	Name string
	// Run works for about d and returns how often it did its work per second.
	Run func(d time.Duration) float64
	// Of is the index of the side that this one is compared with. Defaults to the
	// first.
	Of int
}

// Outcome of a comparison, by side.
type Outcome struct {
	// Rate is the median of the rounds.
	Rate []float64
	// Ratio is the median of the side's rate by that of the side it is compared
	// with in the same round. Least and Most are the extremes.
	Ratio, Least, Most []float64
	// Cost is processor time per piece of work, in microseconds, over all rounds;
	// what else the machine does hardly changes it. 0 when it cannot be known.
	Cost []float64
}

// Compare has the sides take turns. With the flag -short, a benchmark has only one round.
func Compare(tb testing.TB, p Pace, sides ...Side) Outcome {
	tb.Helper()
	if _, ok := tb.(*testing.B); ok && testing.Short() {
		p.Rounds = 1
	}
	rates, ratios := make([][]float64, len(sides)), make([][]float64, len(sides))
	used, work := make([]time.Duration, len(sides)), make([]float64, len(sides))
	if p.CPU == nil {
		p.CPU = func() time.Duration { return 0 }
	}

	for _, s := range sides { // to warm up
		s.Run(p.Turn / 4)
	}
	for round := range p.Rounds {
		for i := range sides {
			k := i
			if round%2 == 1 { // nobody always follows the same one
				k = len(sides) - 1 - i
			}
			began, cpu := time.Now(), p.CPU()
			rate := sides[k].Run(p.Turn)
			used[k] += p.CPU() - cpu
			work[k] += rate * time.Since(began).Seconds()
			rates[k] = append(rates[k], rate)
		}
		for i, s := range sides {
			ratios[i] = append(ratios[i], rates[i][round]/rates[s.Of][round])
		}
	}

	var o Outcome
	for i, s := range sides {
		o.Rate = append(o.Rate, Median(rates[i]))
		o.Ratio = append(o.Ratio, Median(ratios[i]))
		o.Least, o.Most = append(o.Least, slices.Min(ratios[i])), append(o.Most, slices.Max(ratios[i]))
		o.Cost = append(o.Cost, float64(used[i].Nanoseconds())/1e3/work[i])
		tb.Logf("%-30s %8.0f/s  %6.2f us of processor  %.2f of %s (%.2f to %.2f)", s.Name, o.Rate[i], o.Cost[i], o.Ratio[i], sides[s.Of].Name, o.Least[i], o.Most[i])
	}
	return o
}

// Median of at least one value.
func Median(values []float64) float64 {
	s := slices.Sorted(slices.Values(values))
	if n := len(s); n%2 == 0 {
		return (s[n/2-1] + s[n/2]) / 2
	}
	return s[len(s)/2]
}

// Callers has callers call again and again for d, at least once each, and returns
// the calls per second.
func Callers(tb testing.TB, callers int, d time.Duration, call func(caller, n int) error) float64 {
	tb.Helper()
	var total atomic.Int64
	var wg sync.WaitGroup
	begin := time.Now()
	for caller := range callers {
		wg.Go(func() {
			n := 0
			for ; n == 0 || n%8 != 0 || time.Since(begin) < d; n++ {
				if err := call(caller, n); err != nil {
					tb.Errorf("caller %d: %v", caller, err)
					break
				}
			}
			total.Add(int64(n))
		})
	}
	wg.Wait()
	return float64(total.Load()) / time.Since(begin).Seconds()
}
