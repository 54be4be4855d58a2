//go:build scale

package scale

import "testing"

// checkLimits reports the counts of an event that are out of proportion to its work. Times are only printed, because
// they depend on the machine.
func (r *result) checkLimits(t *testing.T) {
	t.Helper()
	check := func(name string, limit float64) {
		t.Helper()
		if got := r.sum(name); float64(got) > limit {
			t.Errorf("%s: got %d for %q, want at most %.0f", r.Event, got, name, limit)
		}
	}
	nodes := float64(r.Nodes)

	check("call failed", 0)
	check("node failure", 0)
	// A move needs about one barrier from each node, and an update has twice the usual number of nodes.
	check("net barrier", 4*nodes*float64(r.sum("table assignment")))

	switch r.Event {
	case "idle":
		const raftPerSecond = 250 // the number of voters is limited
		check("table assignment", 0)
		check("ecs request", 0)
		if *reminders+*reactions == 0 {
			check("net", (raftPerSecond+5*nodes)*r.Measured)
			check("store", (5+nodes/2)*r.Measured)
		}
	case "crash", "crash3", "leader", "zone":
		check("table assignment", 1.5*r.Needed)
		check("ecs request", ecsBurst+ecsRate*r.Measured)
	case "update":
		check("table assignment", 1.1*r.Needed)
	default:
		check("table assignment", 2.5*r.Needed)
	}
}
