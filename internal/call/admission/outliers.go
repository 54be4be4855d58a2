package admission

import "slices"

const (
	// An outlier counts as outlierFactor times the median.
	outlierFactor = 4
	// maxSpread is the ratio of the median to the first decile below which most operations take about the same time.
	maxSpread = 2
	// outlierSamples is the number of recent operations that the median covers.
	outlierSamples = 48
)

// An outlierFilter keeps a slow minority of operations from dominating an average. A lower limit would not make them
// faster, so they must not be taken for a queue.
type outlierFilter struct {
	recent [outlierSamples]float64
	next   int
}

// capDuration records the duration of an operation, and returns the value with which it should enter an average. It never
// lowers a duration below target.
func (f *outlierFilter) capDuration(seconds, target float64) float64 {
	f.recent[f.next] = seconds
	f.next = (f.next + 1) % outlierSamples
	if seconds <= target {
		return seconds
	}

	sorted := f.recent
	slices.Sort(sorted[:])
	median := sorted[outlierSamples/2]

	// A store that throttles spreads all durations, and its slowest operations do depend on the load.
	if median >= maxSpread*sorted[outlierSamples/10] {
		return seconds
	}
	return min(seconds, max(outlierFactor*median, target))
}
