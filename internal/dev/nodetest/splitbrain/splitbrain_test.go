//go:build system

package splitbrain_test

import (
	"runtime/debug"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/sbr"
)

// TestCasesOnNodes runs the rows of sbr.json on whole nodes. The survivors must be the same as in
// Akka, unless a rule in compare explains the difference. Other rows of the same schema run when
// HOLDFAST_CASES names their directory.
func TestCasesOnNodes(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // as in holdfasttest
	scenarios := readScenarios(t)
	if len(scenarios) == 0 {
		t.Fatal("no rows found in sbr.json")
	}

	for _, s := range scenarios {
		t.Run("store/"+s.id, func(t *testing.T) { checkScenario(t, s, true) })
		t.Run("no-store/"+s.id, func(t *testing.T) { checkScenario(t, s, false) })
		if oldest, ok := s.strategy.(sbr.KeepOldest); ok {
			oldest.Strict = true
			strict := *s
			strict.strategy = oldest
			t.Run("strict/"+s.id, func(t *testing.T) { checkScenario(t, &strict, true) })
		}
	}
}

func checkScenario(t *testing.T, s *scenario, store bool) {
	t.Helper()
	if why := s.unsupported(store); why != "" {
		t.Skipf("%s (rows: %d)", why, s.rows)
	}

	runWorld(t, s, store, func(w *world) {
		o := w.run()
		if len(o.impaired) > 0 || s.hasBrokenLink(o.survivors) {
			w.t.Error("the survivors are not one working cluster")
		}

		result := s.compare(o, store)
		if result == unexplained {
			w.t.Fail()
		}
		t.Logf("%s (rows: %d): got %+v, Akka has %v", result, s.rows, o, s.akka)
	})
}

// unsupported returns the reason why nodes cannot run the scenario, or "".
func (s *scenario) unsupported(store bool) string {
	if _, ok := s.strategy.(sbr.LeaseMajority); ok && !store {
		return "lease-majority needs a store"
	}

	if q, ok := s.strategy.(sbr.StaticQuorum); ok {
		counted := slices.DeleteFunc(s.byAge(), func(n node) bool { return n.joining() || (q.Role != "" && !slices.Contains(n.roles, q.Role)) })
		if q.TooMany(len(counted)) {
			return "the cluster does not admit so many members"
		}
	}
	return s.skip
}

// Results of compare.
const (
	same         = "same survivors"
	moreSurvive  = "more nodes survive"
	votersDecide = "another side survives, because it has the voters"
	needsStore   = "all stop, because a takeover needs a store"
	tooFewRemain = "all stop, because a node has left during the partition"
	unexplained  = "unexplained outcome"
)

// compare checks an outcome against Akka's, and against the rules in docs/how-to/run-a-cluster.md.
func (s *scenario) compare(o outcome, store bool) string {
	var lost, extra []string
	for _, n := range s.nodes {
		switch want, known := s.akka[n.name]; {
		case !known || n.status != "Up" || want == slices.Contains(o.survivors, n.name):
		case want:
			lost = append(lost, n.name)
		default:
			extra = append(extra, n.name)
		}
	}

	switch {
	case s.followsVoters() && !s.changing && !s.majoritySurvives(o):
		return unexplained
	case len(lost)+len(extra) == 0:
		return same
	case len(o.survivors) == 0 && slices.ContainsFunc(s.nodes, func(n node) bool { return n.status == "Leaving" }):
		return tooFewRemain
	case len(o.survivors) == 0 && !store && !o.hasQuorum(s.side(lost[0])):
		return needsStore
	case len(o.survivors) == 0:
		return unexplained
	}

	side := s.side(o.survivors[0])
	akkaKeepsSide := slices.ContainsFunc(side, func(name string) bool { return s.akka[name] })
	akkaMayKeepOthers := slices.ContainsFunc(s.except(side...), func(name string) bool {
		survives, known := s.akka[name]
		return survives || !known
	})
	switch {
	case s.followsVoters() && o.hasQuorum(side) && !akkaKeepsSide && akkaMayKeepOthers && len(s.phases) == 1:
		return votersDecide
	case len(lost) == 0 && ((s.followsVoters() && (store || o.hasQuorum(side))) || s.hasBrokenLink(side) || s.changing):
		return moreSurvive
	}
	return unexplained
}

// followsVoters reports whether the side with the majority of the voters always continues.
func (s *scenario) followsVoters() bool {
	switch strategy := s.strategy.(type) {
	case sbr.KeepMajority, sbr.LeaseMajority:
		return len(s.noLease) == 0
	case sbr.KeepOldest:
		return !strategy.Strict
	case sbr.StaticQuorum, sbr.DownAll:
	}
	return false
}

// majoritySurvives reports whether every node that reaches all others on the side with the quorum has survived.
func (s *scenario) majoritySurvives(o outcome) bool {
	for _, name := range s.except(o.survivors...) {
		side := s.side(name)
		if o.hasQuorum(side) && !slices.ContainsFunc(side, func(other string) bool { return s.broken(name, other) }) {
			return false
		}
	}
	return true
}

func (o outcome) hasQuorum(side []string) bool {
	here := slices.DeleteFunc(slices.Clone(o.voters), func(name string) bool { return !slices.Contains(side, name) })
	return 2*len(here) > len(o.voters)
}

// broken reports whether a link is cut in the last phase.
func (s *scenario) broken(a, b string) bool {
	cut := s.phases[len(s.phases)-1].cut
	return slices.Contains(cut, link{a, b}) || slices.Contains(cut, link{b, a})
}

func (s *scenario) hasBrokenLink(among []string) bool {
	return slices.ContainsFunc(between(among, among), func(l link) bool { return s.broken(l[0], l[1]) })
}

// side returns the nodes that a node reaches in the last phase, directly or through others.
func (s *scenario) side(name string) []string {
	side := []string{name}
	for i := 0; i < len(side); i++ {
		side = append(side, slices.DeleteFunc(s.except(side...), func(other string) bool { return s.broken(side[i], other) })...)
	}
	return side
}
