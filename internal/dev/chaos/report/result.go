package report

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/owners"
)

// Slow is the latency from which a request counts as disturbed.
const Slow = 250 * time.Millisecond

// Result is what a run gave, without the single requests.
type Result struct {
	// Name of the scenario.
	Name    string `json:"name"`
	Command string `json:"command"`
	Target  string `json:"target"`
	// Store is its kind, such as sqlite; "" when it is not known.
	Store string `json:"store"`
	Seed  uint64 `json:"seed"`
	// Tasks that are wanted, requests a second, and how they are connected.
	Tasks       int           `json:"tasks"`
	Rate        int           `json:"rate"`
	Connections string        `json:"connections"`
	Began       time.Time     `json:"began"`
	Took        time.Duration `json:"took"`
	// Formed is how long the service took until it was whole the first time.
	Formed time.Duration `json:"formed"`
	// Late is the longest that the load itself was late.
	Late time.Duration `json:"late"`

	Requests int                `json:"requests"`
	Classes  map[load.Class]int `json:"classes"`
	// Errors by class and text, of all but OK.
	Errors  map[string]int `json:"errors"`
	Latency Latency        `json:"latency"`
	Faults  []Fault        `json:"faults"`

	// Incomplete lists the faults or checks that are missing. A run has passed if it is empty and there are no violations.
	Incomplete string `json:"incomplete,omitempty"`

	Checks     []Check           `json:"checks"`
	Violations []check.Violation `json:"violations"`
	Owners     owners.Summary    `json:"owners"`
	Searched   check.Searched    `json:"searched"`

	Series []Point  `json:"-"`
	Shards []Shards `json:"-"`
}

// Sound reports whether no violation was found. The run may still be incomplete.
func (r *Result) Sound() bool { return len(r.Violations) == 0 }

// Failed is how many requests certainly did not run.
func (r *Result) Failed() int { return r.Classes[load.Failed] }

// Unanswered is how many requests may have run.
func (r *Result) Unanswered() int { return r.Classes[load.Unknown] }

// Check is the result of one checker. A name that starts with "load: ", "not checked: " or "warning: " marks a remark
// about the run's coverage, which has no number of violations. The page shows warnings next to its verdict.
type Check struct {
	Name  string `json:"name"`
	Found int    `json:"found"`
}

func isWarning(c Check) bool { return strings.HasPrefix(c.Name, "warning: ") }

func isRemark(c Check) bool {
	return isWarning(c) || strings.HasPrefix(c.Name, "load: ") || strings.HasPrefix(c.Name, "not checked: ")
}

// Latency of requests that were answered, from when they were due.
type Latency struct {
	P50  time.Duration `json:"p50"`
	P99  time.Duration `json:"p99"`
	P999 time.Duration `json:"p99_9"`
	Max  time.Duration `json:"max"`
}

// Fault is what was done, and what clients felt of it: from its beginning until the
// target had settled, or the next fault began.
type Fault struct {
	nemesis.Done

	// Named is how long after its beginning the service named a problem of it; 0 if it did not,
	// or was not asked. Told has the words.
	Named time.Duration  `json:"named,omitempty"`
	Told  *check.Telling `json:"told,omitempty"`
	// Disturbed is from the beginning of the fault until the last request that was
	// not answered well, or not within Slow, had ended; 0 for none.
	Disturbed time.Duration `json:"disturbed"`
	Requests  int           `json:"requests"`
	Failed    int           `json:"failed"`
	Unknown   int           `json:"unknown"`
	Latency   Latency       `json:"latency"`
}

// Point is one second.
type Point struct {
	At      time.Duration
	Classes map[load.Class]int
	Latency Latency
}

// Shards of each task at a time.
type Shards struct {
	At time.Duration
	Of map[string]int
}

// Summarize fills in what follows from the requests. The faults must be there.
func (r *Result) Summarize(records []load.Record) {
	slices.SortFunc(records, func(a, b load.Record) int { return cmp.Compare(a.Due, b.Due) })
	r.Requests, r.Classes, r.Errors = len(records), map[load.Class]int{}, map[string]int{}
	bySecond := map[int][]*load.Record{}
	last := 0
	for i := range records {
		one := &records[i]
		r.Classes[one.Class]++
		if one.Class != load.OK {
			r.Errors[string(one.Class)+": "+one.Error]++
		}
		second := int(one.Due / time.Second)
		bySecond[second] = append(bySecond[second], one)
		last = max(last, second)
	}

	r.Latency = latency(all(records))
	for s := range last + 1 {
		p := Point{At: time.Duration(s) * time.Second, Classes: map[load.Class]int{}, Latency: latency(bySecond[s])}
		for _, one := range bySecond[s] {
			p.Classes[one.Class]++
		}
		r.Series = append(r.Series, p)
	}

	since := r.Formed // earlier requests belong to the previous fault
	for i := range r.Faults {
		f, next := &r.Faults[i], time.Duration(math.MaxInt64)
		if i+1 < len(r.Faults) {
			next = r.Faults[i+1].From
		}
		f.settleAfterFailures(records, next)
		f.measureImpact(records, min(since, f.From), cmp.Or(f.Settled, next))
		since = max(f.To, f.Settled)
	}
}

// settleAfterFailures postpones f.Settled past every request that has failed before the next fault starts. A target
// can report that it has recovered before it has noticed the fault.
func (f *Fault) settleAfterFailures(records []load.Record, next time.Duration) {
	for i := range records {
		if r := &records[i]; f.Settled > 0 && r.Due >= f.Settled && r.Done < next && (r.Class == load.Failed || r.Class == load.Unknown) {
			f.Settled = r.Due + 1
		}
	}
}

func all(records []load.Record) []*load.Record {
	some := make([]*load.Record, len(records))
	for i := range records {
		some[i] = &records[i]
	}
	return some
}

// measureImpact fills in what the requests say of the fault.
func (f *Fault) measureImpact(records []load.Record, since, until time.Duration) {
	// Requests that were under way when it began feel it too.
	from, _ := slices.BinarySearchFunc(records, since, func(r load.Record, at time.Duration) int { return cmp.Compare(r.Due, at) })
	var during []*load.Record
	for i := from; i < len(records) && records[i].Due < until; i++ {
		r := &records[i]
		if r.Done < f.From {
			continue
		}
		during = append(during, r)
		switch r.Class {
		case load.Failed:
			f.Failed++
		case load.Unknown:
			f.Unknown++
		case load.OK, load.Refused:
		}
		if !r.Good() || r.Latency() > Slow {
			f.Disturbed = max(f.Disturbed, r.Done-f.From)
		}
	}
	f.Requests, f.Latency = len(during), latency(during)
}

// latency of those that were answered well.
func latency(records []*load.Record) Latency {
	var took []time.Duration
	for _, r := range records {
		if r.Good() {
			took = append(took, r.Latency())
		}
	}
	slices.Sort(took)
	return Latency{Quantile(took, .5), Quantile(took, .99), Quantile(took, .999), Quantile(took, 1)}
}

// Quantile returns the smallest value that at least q of all do not exceed. sorted is
// in order; of none it is 0.
func Quantile(sorted []time.Duration, q float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	rank := int(math.Ceil(q * float64(len(sorted))))
	return sorted[min(max(rank, 1), len(sorted))-1]
}
