package bench

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
)

func fullPace() turns.Pace { return turns.Pace{Rounds: 9, Turn: 400 * time.Millisecond} }

// quiet takes the time per operation out of the report: an operation is a
// whole comparison.
func quiet(b *testing.B) { b.ReportMetric(0, "ns/op") }

// sizes returns all sizes of a benchmark, or with the flag -short only the first.
func sizes[T any](all ...T) []T {
	if testing.Short() {
		return all[:1]
	}
	return all
}

// scaled returns the number of entities in a benchmark, which the flag -short divides by 100.
func scaled(n int) int {
	if testing.Short() {
		return n / 100
	}
	return n
}
