//go:build overload

package overload_test

import (
	"fmt"
	"testing"
	"time"
)

// During three minutes of overload, most of the store's capacity goes to calls that succeed, and bystanders are served.
func TestFloods(t *testing.T) {
	floods, _ := cells()
	var goodput, worst, otherType, smallTenant []float64
	for _, c := range floods {
		t.Run(c.String(), func(t *testing.T) {
			r := c.report(t)
			if r.abandoned > 0 || r.goodput < 60 || r.otherType > 50 || r.smallTenant > 50 || r.recovery > 25 {
				t.Errorf("got %v; want goodput at least 60, type and tenant at most 50, and recovery at most 25", r)
			}
			goodput, worst = append(goodput, r.goodput), append(worst, r.worst)
			otherType, smallTenant = append(otherType, r.otherType), append(smallTenant, r.smallTenant)
		})
	}

	if len(goodput) < len(floods) { // only some cells were selected
		return
	}
	means := fmt.Sprintf("means: goodput %.0f worst %.0f type %.1f tenant %.1f", mean(goodput), mean(worst), mean(otherType), mean(smallTenant))
	fmt.Println(means)
	if mean(goodput) < 90 || mean(worst) < 65 || mean(otherType) > 4 || mean(smallTenant) > 12 {
		t.Errorf("got %s; want at least 90 and 65, and at most 4 and 12", means)
	}
}

func TestHealthyLoads(t *testing.T) {
	_, healthy := cells()
	for _, c := range healthy {
		t.Run(c.String(), func(t *testing.T) {
			if r := c.report(t); r.failed > 0 {
				t.Errorf("got %d failed calls, want none", r.failed)
			}
		})
	}
}

// The bursts and nested calls of another type succeed alongside a flood, because only the flood's calls are rejected.
func TestBystanders(t *testing.T) {
	for _, c := range listBystanderCells() {
		t.Run(c.String(), func(t *testing.T) {
			if r := c.report(t); r.otherType > 5 {
				t.Errorf("got %v; want type at most 5", r)
			}
		})
	}
}

func TestShortAndUnevenFloods(t *testing.T) {
	for _, c := range listShortAndUnevenCells() {
		t.Run(c.String(), func(t *testing.T) {
			r := c.report(t)

			// On an uneven store, slow operations can miss their deadline. They also prolong the rejections, which is a
			// known limit, so the recovery is only reported.
			if c.timeout > time.Second {
				if r.goodput < 70 {
					t.Errorf("got %v; want goodput at least 70", r)
				}
			} else if r.goodput < 80 || r.recovery > 15 {
				t.Errorf("got %v; want goodput at least 80, and recovery at most 15", r)
			}
		})
	}
}

// A store's lag does not raise the latency of another type. Its calls fail only at the onset of the flood.
func TestShortCallsOnLaggingStore(t *testing.T) {
	c := cell{store: batching(100, 5*ms), work: commands, nodes: 2, load: 2.5, timeout: 3 * time.Second, otherTimeout: 400 * ms, lag: 60 * ms}
	if r := c.report(t); r.otherType > 10 {
		t.Errorf("got %v; want type at most 10", r)
	}
}

func (c cell) report(t *testing.T) result {
	r := c.measure(t, uint64(fromEnv("SEED", firstSeed)))
	fmt.Printf("%-56v %v\n", c, r)
	return r
}
