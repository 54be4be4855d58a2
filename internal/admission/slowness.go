package admission

import "time"

const (
	// slowAfter is the number of consecutive slow operations at minLimit that show that
	// load is not the cause.
	slowAfter = 4 * minLimit
	// slowTarget replaces latencyTarget for operations that are slow regardless of the load.
	slowTarget = 500 * time.Millisecond
	// If they exceed slowTarget too, their flow gets slowFloor places for slowFor.
	slowFloor, slowFor = 16, time.Minute
)

// slowness detects that the operations of a flow are slow regardless of the load. Limiting
// them further would only reduce the throughput.
type slowness struct {
	// count counts operations toward slowAfter.
	count int
	// raised is set while slowTarget applies.
	raised bool
	// until is when slowFloor expires.
	until time.Time
}

// add records a completed operation.
func (s *slowness) add(t Ticket, now time.Time) {
	switch took := now.Sub(t.began); {
	case took <= latencyTarget/2:
		*s = slowness{}
	case took <= s.target():
		s.count, s.until = 0, time.Time{}
	case t.throttled:
		if s.count++; s.count < slowAfter {
			return
		}
		if s.count, s.raised = 0, true; took > slowTarget {
			s.until = now.Add(slowFor)
		}
	}
}

// target returns the latency up to which the flow's operations raise the limit.
func (s *slowness) target() time.Duration {
	if s.raised {
		return slowTarget
	}
	return latencyTarget
}

// floor returns the number of operations that the flow may run even if the gate is full.
func (s *slowness) floor(now time.Time) int {
	if now.Before(s.until) {
		return slowFloor
	}
	return 1
}
