//go:build system

package splitbrain_test

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/casetest"
	"github.com/holdfast-go/holdfast/sbr"
)

// scenario is a cluster and a network fault, built from one or more rows of sbr.json.
type scenario struct {
	id        string
	rows      int
	skip      string // why nodes cannot run it
	strategy  sbr.Strategy
	maxVoters int
	nodes     []node // in address order
	changing  bool   // some node is not Up
	phases    []phase
	noLease   []string        // the nodes that cannot reach the store
	akka      map[string]bool // whether a node survives in Akka, if the rows specify it
}

type node struct {
	name, status, zone string
	age                int
	roles              []string
}

// phase is a state of the network. The last phase of a scenario does not end.
type phase struct {
	cut   []link
	lasts time.Duration
}

// link is a pair of nodes. It is always cut in both directions.
type link [2]string

func between(a, b []string) (links []link) {
	for _, x := range a {
		for _, y := range b {
			links = append(links, link{x, y})
		}
	}
	return links
}

// except returns the names of all nodes but the given ones.
func (s *scenario) except(names ...string) (out []string) {
	for _, n := range s.nodes {
		if !slices.Contains(names, n.name) {
			out = append(out, n.name)
		}
	}
	return out
}

func (s *scenario) index(name string) int {
	return slices.IndexFunc(s.nodes, func(n node) bool { return n.name == name })
}

// add adds a node. If the sides of a row disagree about its status, the later status applies.
func (s *scenario) add(n node) {
	order := []string{"Joining", "WeaklyUp", "Up", "Leaving", "Exiting", "Down"}
	switch i := s.index(n.name); {
	case i < 0:
		s.nodes = append(s.nodes, n)
	case slices.Index(order, n.status) > slices.Index(order, s.nodes[i].status):
		s.nodes[i] = n
	}
}

func (s *scenario) expect(side, down []string) {
	for _, name := range side {
		s.akka[name] = !slices.Contains(down, name)
	}
}

type fixture map[string]struct {
	UpNumber int
	Roles    []string
}

// row has the fields that all tables share.
type row struct {
	ID       string
	Strategy struct {
		Name, Role  string
		QuorumSize  int
		DownIfAlone *bool
		DelayMs     int `json:"acquireLeaseDelayForMinorityMs"`
	}
}

func (r row) scenario() *scenario {
	c := r.Strategy
	strategies := map[string]sbr.Strategy{
		"keep-majority":  sbr.KeepMajority{Role: c.Role},
		"static-quorum":  sbr.StaticQuorum{Role: c.Role, QuorumSize: c.QuorumSize},
		"keep-oldest":    sbr.KeepOldest{Role: c.Role, DownIfAlone: c.DownIfAlone == nil || *c.DownIfAlone},
		"down-all":       sbr.DownAll{},
		"lease-majority": sbr.LeaseMajority{Role: c.Role, MinorityDelay: time.Duration(c.DelayMs) * time.Millisecond},
	}

	id, _, _ := strings.Cut(r.ID, ".")
	return &scenario{id: id, rows: 1, strategy: strategies[c.Name], akka: map[string]bool{}}
}

func readScenarios(t *testing.T) (out []*scenario) {
	t.Helper()
	var file struct {
		Fixture     fixture          `json:"fixture_members"`
		Strategy    []strategyRow    `json:"strategy_cases"`
		Resolver    []resolverRow    `json:"resolver_cases"`
		Integration []integrationRow `json:"integration_cases"`
		MultiNode   []multiNodeRow   `json:"multi_node_cases"`
	}
	casetest.Read(t, "../../../../sbr/testdata", "sbr.json", &file)
	for _, r := range file.Strategy {
		s := r.scenario()
		if n := len(out); n > 0 && out[n-1].id == s.id {
			s = out[n-1]
			s.rows++
		} else {
			s.phases = []phase{{}}
			out = append(out, s)
		}
		r.addSide(s, file.Fixture)
	}

	for _, r := range file.Resolver {
		out = append(out, r.build(file.Fixture))
	}

	for _, r := range file.Integration {
		out = append(out, r.build())
	}

	for _, r := range file.MultiNode {
		out = append(out, r.build())
	}

	for _, s := range out {
		s.changing = slices.ContainsFunc(s.nodes, func(n node) bool { return n.status != "Up" })
		// The leader removes such members immediately, and Akka does not count them.
		s.nodes = slices.DeleteFunc(s.nodes, func(n node) bool { return n.status == "Exiting" || n.status == "Down" })
		slices.SortFunc(s.nodes, func(a, b node) int { return cmp.Compare(a.name, b.name) })
	}
	return out
}

// strategyRow is the decision of one side.
type strategyRow struct {
	row
	Members []struct {
		M, Status string
		UpNumber  int
	}

	Side            []string `json:"self_side"`
	Records         []link   `json:"reachability_records"`
	Expect, Derived struct {
		Down     []string
		Fallback []string `json:"down_after_fallback_to_DownAll"`
		DelayMs  int      `json:"acquire_delay_ms"`
	}
}

func (r strategyRow) addSide(s *scenario, f fixture) {
	for _, m := range r.Members {
		s.add(node{name: m.M, status: m.Status, age: m.UpNumber, roles: f[m.M].Roles})
	}

	others := s.except(r.Side...)
	s.phases[0].cut = slices.Concat(s.phases[0].cut, r.Records, between(r.Side, others))
	down := slices.Concat(r.Expect.Down, r.Expect.Fallback, r.Derived.Down)
	if lease, ok := s.strategy.(sbr.LeaseMajority); ok {
		// The lease goes to the side that does not wait, or else to the larger side.
		if r.Expect.DelayMs+r.Derived.DelayMs > 0 || (lease.Role == "" && len(r.Side) < len(others)) {
			down = r.Side
		}
	}

	s.expect(r.Side, down)
}

// resolverRow is a sequence of events on one node.
type resolverRow struct {
	row
	Self  string
	Lease *bool `json:"lease_acquire_result"`
	Steps []struct {
		Ev, M, DC string
		Records   []link
		AdvanceMs int      `json:"advance_ms"`
		Down      []string `json:"expect_down"`
	}
}

func (r resolverRow) build(f fixture) *scenario {
	s := r.scenario()
	statuses := map[string]string{"MemberUp": "Up", "MemberWeaklyUp": "WeaklyUp", "MemberExited": "Exiting"}
	var unreachable, far, down []string
	var records, cut []link
	for _, step := range r.Steps {
		switch {
		case step.DC != "":
			s.skip = "Holdfast has no data centers"
		case strings.HasPrefix(step.Ev, "Member") && len(unreachable) > 0:
			s.skip = "the members must be known before the fault"
		case statuses[step.Ev] != "":
			s.add(node{name: step.M, status: statuses[step.Ev], age: f[step.M].UpNumber, roles: f[step.M].Roles})
		case step.Ev == "UnreachableMember":
			unreachable = append(unreachable, step.M)
		case step.Ev == "ReachableMember":
			unreachable = slices.DeleteFunc(unreachable, func(name string) bool { return name == step.M })
		case step.Ev == "ReachabilityChanged":
			records = step.Records
		}

		// An unreachable node whose own reports arrive is on this side.
		far = slices.DeleteFunc(slices.Clone(unreachable), func(name string) bool {
			return slices.ContainsFunc(records, func(l link) bool { return l[0] == name })
		})
		cut = append(between(far, s.except(far...)), records...)
		if step.AdvanceMs > 0 {
			s.phases = append(s.phases, phase{cut, time.Duration(step.AdvanceMs) * time.Millisecond})
		}
		down = append(down, step.Down...)
	}

	s.phases = append(s.phases, phase{cut: cut})
	if len(down) == 0 && len(cut) > 0 {
		s.skip = cmp.Or(s.skip, "it expects only that one node does not decide")
	}

	if r.Lease != nil && !*r.Lease {
		s.noLease = s.except(far...)
	}

	s.expect(s.except(far...), down)
	return s
}

// integrationRow is a clean partition. The oldest node is on side 1, and the second oldest on side 2.
type integrationRow struct {
	row
	Side1   int  `json:"side1_size"`
	Side2   int  `json:"side2_size"`
	MultiDC bool `json:"multi_dc"`
	Expect  string
}

func (r integrationRow) build() *scenario {
	s := r.scenario()
	s.addNumbered(r.Side1 + r.Side2)
	s.nodes[0].age, s.nodes[r.Side1].age = -1, 0
	all := s.except()
	side1, side2 := all[:r.Side1], all[r.Side1:]
	s.phases = []phase{{cut: between(side1, side2)}}
	switch {
	case r.MultiDC:
		s.skip = "Holdfast has no data centers"
	case r.Expect == "both-shut-down":
		s.expect(all, all)
	case r.Expect == "keep-side2":
		s.expect(all, side1)
	default:
		s.expect(all, side2)
	}
	return s
}

func (s *scenario) addNumbered(n int) {
	for i := 1; i <= n; i++ {
		s.add(node{name: strconv.Itoa(i), status: "Up", age: i})
	}
}

// multiNodeRow is a set of broken links, or a sequence of faults in sentences.
type multiNodeRow struct {
	row
	Nodes      int
	Blackhole  [][]int
	Timeline   []string
	Granted    []int `json:"lease_granted_to"`
	Terminated []int
}

var (
	waits  = regexp.MustCompile(`^\+(\d+s)`)
	splits = regexp.MustCompile(`\{([\d,]+)\}\|\{([\d,]+)\}`)
	pairs  = regexp.MustCompile(`(cut|restore) (\d+)<->(\d+)`)
)

func (r multiNodeRow) build() *scenario {
	s := r.scenario()
	s.addNumbered(r.Nodes)
	var cut []link
	for _, pair := range r.Blackhole {
		cut = append(cut, link(names(pair)))
	}

	for _, line := range r.Timeline {
		if m := waits.FindStringSubmatch(line); m != nil {
			d, _ := time.ParseDuration(m[1]) // the pattern matches only durations
			s.phases = append(s.phases, phase{slices.Clone(cut), d})
		}
		if m := splits.FindStringSubmatch(line); m != nil {
			cut = append(cut, between(strings.Split(m[1], ","), strings.Split(m[2], ","))...)
		}
		if m := pairs.FindStringSubmatch(line); m != nil {
			cut = slices.DeleteFunc(cut, func(l link) bool { return l == link(m[2:]) })
			if m[1] == "cut" {
				cut = append(cut, link(m[2:]))
			}
		}
	}

	s.phases = append(s.phases, phase{cut: cut})
	if r.Granted != nil {
		s.noLease = s.except(names(r.Granted)...)
	}

	s.expect(s.except(), names(r.Terminated))
	return s
}

func names(numbers []int) (out []string) {
	for _, n := range numbers {
		out = append(out, strconv.Itoa(n))
	}
	return out
}
