package resume

import "github.com/holdfast-go/holdfast/internal/call/admission"

// A replay resets the timers and local counters of a function. A workflow that waits for a retry, another workflow,
// a slot or a condition is therefore suspended only if the node is short of memory, or if the runs of its type
// exceed their share of it.

const (
	// The runs of a type may take 1/runShare of the memory limit, at runBytes each, or fixedShare if there is no
	// limit. A type that waited for real pressure would have to suspend thousands of runs when it can least afford that.
	runShare   = 8
	fixedShare = 256 << 20
	runBytes   = 40 << 10
	// Runs that take at most 1/smallShare of the limit are not the cause of memory pressure.
	smallShare = 100
)

// runsInShare returns the number of runs that a type may keep in memory.
func runsInShare() int {
	if limit := admission.MemoryLimit(); limit > 0 {
		return int(limit / runShare / runBytes)
	}
	return fixedShare / runBytes
}

// exceedsShare reports whether the type has more runs than its share allows. q.mu must be held.
func (q *Scheduler) exceedsShare() bool { return q.runs > fewRuns && q.runs > runsInShare() }

// isCrowded reports whether memory does not suffice for more waiting runs. q.mu must be held.
func (q *Scheduler) isCrowded() bool { return q.Short() || q.exceedsShare() }

// holdsLittle reports whether the runs are too few to matter for a node that only evicts. q.mu must be held.
func (q *Scheduler) holdsLittle() bool {
	return q.memory.Pressure() == admission.Evicting && !q.memory.Forced() && int64(q.runs)*runBytes <= admission.MemoryLimit()/smallShare
}

// Rule holds the inputs of the decision to suspend a workflow.
type Rule struct {
	// Forced is set in a strict test. Tight is set if waiting workflows must leave memory, for any reason.
	Forced, Tight bool
	// Paced is set while the rate of retries is limited.
	Paced bool
	// Many is set if the type has more than a few runs, and OverShare if they exceed their share of the memory.
	Many, OverShare bool
}

// Rule returns the current inputs of the decision to suspend a workflow. forced is copied to Rule.Forced.
func (q *Scheduler) Rule(forced bool) Rule {
	q.mu.Lock()
	defer q.mu.Unlock()
	return Rule{
		Forced: forced, Tight: forced || (q.isCrowded() && !q.holdsLittle()),
		Paced: q.updatePacing(), Many: q.runs > fewRuns, OverShare: q.exceedsShare(),
	}
}
