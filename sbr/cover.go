package sbr

import (
	"fmt"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// coverSteps limits the search for the smallest cover. When it is reached, the best
// cover found so far is used.
const coverSteps = 1 << 14

// Cover chooses which members to down (remove from the cluster) when all members can
// reach the leader, but some cannot reach each other. It is meant for clusters in which
// one node decides for all.
//
// Cover chooses the smallest set of members that includes one end of every broken link.
// In graph terms, that is a vertex cover. When it has a choice, it downs the members with
// the most broken links, and among those the youngest.
//
// A link counts as broken even if it fails in only one direction. Cover ignores links to
// and from the members in v.Unreachable, because those members are handled separately.
//
// keep lists members that must not be downed, such as the leader. If both ends of a
// broken link are in keep, the link stays broken, and the decision's Reason mentions it.
func Cover(v View, keep []member.NodeID) Decision {
	pv := prepareWith(v, "", compareAddress)
	g := newPairs(pv, keep)
	cover, exact := g.smallestCover()
	down := make(map[member.NodeID]bool, len(cover))
	for _, id := range cover {
		down[id] = true
	}

	r := Reason{Strategy: "pairwise", Rule: RuleIndirect}
	d := Decision{Action: DownNobody}
	for _, m := range pv.members {
		switch {
		case down[m.ID]:
			d.Action = DownIndirect
			r.There = append(r.There, m.Addr)
			if m.ID != pv.self {
				d.Down = append(d.Down, m.ID)
			}
		case !(counting{possiblyUp: true}).includes(m) || pv.unreachable[m.ID]:
			r.Aside = append(r.Aside, m.Addr)
		default:
			r.Here = append(r.Here, m.Addr)
		}
	}
	if down[pv.self] {
		d.Down = append(d.Down, pv.self)
	}

	switch {
	case g.pairs == 0:
		r.Rule, r.Words = RuleReachable, "all members can reach each other"
	case exact:
		r.Words = fmt.Sprintf("pairs of members that cannot reach each other: %d; members to down: %d", g.pairs, len(cover))
	default:
		r.Words = fmt.Sprintf("pairs of members that cannot reach each other: %d; members to down: %d, perhaps fewer", g.pairs, len(cover))
	}
	if g.stuck > 0 {
		r.Words += fmt.Sprintf("; pairs that remain because neither member may be downed: %d", g.stuck)
	}
	d.Reason = r
	return d
}

// pairs is the graph of members that cannot reach each other.
type pairs struct {
	nodes []member.NodeID // youngest first
	// edges has, for each node, the indexes of the nodes that it cannot reach.
	edges  []map[int]bool
	forced []int // nodes to down because the other end of a pair is in keep
	pairs  int
	stuck  int // pairs whose ends are both in keep
	steps  int
}

// newPairs returns the graph of broken links between reachable members, with the youngest member first.
func newPairs(pv *preparedView, keep []member.NodeID) *pairs {
	g := &pairs{}
	index := make(map[member.NodeID]int)
	members := pv.downable()
	slices.SortFunc(members, func(a, b Member) int { return compareAge(b, a) })
	for _, m := range members {
		if !pv.unreachable[m.ID] {
			index[m.ID] = len(g.nodes)
			g.nodes = append(g.nodes, m.ID)
			g.edges = append(g.edges, make(map[int]bool))
		}
	}

	// If one end of a link must be kept, the other end is forced into the cover, and needs no search.
	forced := make(map[int]bool)
	type pair struct{ a, b int }
	done := make(map[pair]bool)
	for _, o := range pv.observations {
		a, okA := index[o.Observer]
		b, okB := index[o.Subject]
		if !okA || !okB || a == b {
			continue
		}

		p := pair{min(a, b), max(a, b)}
		if done[p] {
			continue
		}
		done[p] = true
		g.pairs++

		stayA, stayB := slices.Contains(keep, o.Observer), slices.Contains(keep, o.Subject)
		switch {
		case stayA && stayB:
			g.stuck++
		case stayA:
			forced[b] = true
		case stayB:
			forced[a] = true
		default:
			g.edges[a][b], g.edges[b][a] = true, true
		}
	}

	for i := range g.nodes {
		if forced[i] {
			g.forced = append(g.forced, i)
			g.remove(i)
		}
	}
	return g
}

// remove removes a node and returns its former neighbours.
func (g *pairs) remove(i int) (was []int) {
	for j := range g.edges[i] {
		delete(g.edges[j], i)
		was = append(was, j)
	}
	g.edges[i] = make(map[int]bool)
	return was
}

func (g *pairs) restore(i int, was []int) {
	for _, j := range was {
		g.edges[i][j], g.edges[j][i] = true, true
	}
}

// smallestCover returns the smallest cover. If the search would take too long, it returns a
// good one, which greedily takes the node with the most edges.
func (g *pairs) smallestCover() (cover []member.NodeID, exact bool) {
	best := g.greedyCover()
	g.search(nil, &best)
	for _, i := range append(best, g.forced...) {
		cover = append(cover, g.nodes[i])
	}
	return cover, g.steps < coverSteps
}

// busiestNode returns the node with the most edges, the youngest among equals.
func (g *pairs) busiestNode() (node, degree int) {
	for i := range g.nodes {
		if len(g.edges[i]) > degree {
			node, degree = i, len(g.edges[i])
		}
	}
	return node, degree
}

func (g *pairs) greedyCover() (cover []int) {
	type removed struct {
		node int
		was  []int
	}
	var undo []removed
	for {
		i, degree := g.busiestNode()
		if degree == 0 {
			break
		}
		undo = append(undo, removed{i, g.remove(i)})
		cover = append(cover, i)
	}

	for _, u := range slices.Backward(undo) {
		g.restore(u.node, u.was)
	}
	return cover
}

// search tries to improve on best. Either the busiest node is in the cover, or all its
// neighbours are.
func (g *pairs) search(taken []int, best *[]int) {
	g.steps++
	if g.steps >= coverSteps {
		return
	}

	i, degree := g.busiestNode()
	if degree == 0 {
		if len(taken) < len(*best) {
			*best = slices.Clone(taken)
		}
		return
	}
	if len(taken)+1 >= len(*best) {
		return // at least one more is needed: no improvement
	}

	// First branch: the cover includes the busiest node.
	was := g.remove(i)
	g.search(append(taken, i), best)
	g.restore(i, was)

	// Second branch: it does not, so each of that node's edges must be covered by its other end.
	others := slices.Sorted(func(yield func(int) bool) {
		for j := range g.edges[i] {
			if !yield(j) {
				return
			}
		}
	})
	if len(taken)+len(others) >= len(*best) {
		return
	}
	undo := make([][]int, len(others))
	for k, j := range others {
		undo[k] = g.remove(j)
	}
	g.search(append(taken, others...), best)
	for k, j := range slices.Backward(others) {
		g.restore(j, undo[k])
	}
}
