package scenario

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
)

// failingSeconds is how long more than a tenth of the calls may fail without a reported problem.
const failingSeconds = 30

// findUnreported checks that the service reports some problem in each period in which its calls keep failing. A period
// counts if more than a tenth of the calls fail in each of its thirds, which excludes short bursts.
func findUnreported(records []load.Record, heard []check.Heard) (found []check.Violation) {
	all, failed, last := map[int]int{}, map[int]int{}, 0
	for i := range records {
		second := int(records[i].Done / time.Second)
		all[second]++
		if !records[i].Good() {
			failed[second]++
		}
		last = max(last, second)
	}

	const third = failingSeconds / 3
	failing := func(start int) bool {
		excess := 0
		for second := start; second < start+third; second++ {
			excess += 10*failed[second] - all[second]
		}
		return excess > 0
	}
	for start := 0; start+failingSeconds <= last+1; start++ {
		end := start + failingSeconds
		if failed[start] == 0 || failed[end-1] == 0 || !failing(start) || !failing(start+third) || !failing(start+2*third) {
			continue
		}
		from, to := time.Duration(start)*time.Second, time.Duration(end)*time.Second
		// While no node is running, nothing can be reported. The next nodes list such an outage with its start.
		if !slices.ContainsFunc(heard, func(h check.Heard) bool { return min(h.Began, h.From) <= to && h.To >= from }) {
			found = append(found, check.Violation{
				Rule: check.Named, About: "failing calls",
				Text: fmt.Sprintf("between %v and %v more than a tenth of the calls fail, but the service reports no problem", from, to),
			})
			start = end
		}
	}
	return found
}

// falseAlarms checks that the service reports no problem before the first fault that is not a planned operation.
func (o *operator) falseAlarms(result *report.Result) []check.Violation {
	end := result.Took
	for _, f := range result.Faults {
		if trait, _ := nemesis.TraitOf(f.Kind); !trait.Planned {
			end = min(end, f.From)
		}
	}
	_, found := check.Told(o.heard, check.Cause{Name: "no fault", From: result.Formed, To: end, Busy: slowestPace(o.paces, 0, end) > busy})
	return found
}
