package placement

import (
	"cmp"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/sharding/allocation"
)

// A Pull is a request to move a shard, because its owner's program cannot run a call that another member is holding.
type Pull struct {
	Key Key
	// Epoch identifies the assignment that has returned the call.
	Epoch uint64
	// By is the member that holds the call.
	By member.NodeID
}

// PlanPulls proposes the moves for pulls, and sorts pulls. A shard moves to the member that has the fewest shards and
// runs the caller's program, unless that member already has twice the average number. A shard that an operator or an
// earlier pull has placed does not move.
func (p Policy) PlanPulls(in Input, pulls []Pull) []Op {
	pl := planner{in: in, policy: p.WithDefaults()}
	for _, tr := range in.Table.types {
		pl.moving += tr.states[Moving]
	}

	slices.SortFunc(pulls, func(a, b Pull) int {
		return cmp.Or(cmp.Compare(a.Key.Type, b.Key.Type), cmp.Compare(a.Key.Shard, b.Key.Shard), cmp.Compare(a.By, b.By))
	})

	var ops []Op
	var gained map[member.NodeID]int // the shards of the current type that ops give to each member
	for i, pull := range pulls {
		if i == 0 || pull.Key.Type != pulls[i-1].Key.Type {
			gained = map[member.NodeID]int{}
		}
		if pl.moving+len(ops) >= pl.policy.MaxMoves {
			break
		}
		if len(ops) > 0 && ops[len(ops)-1].Key == pull.Key {
			continue
		}

		if to := pl.pullTarget(pull, gained); to != "" {
			gained[to]++
			ops = append(ops, Op{Kind: BeginMove, Key: pull.Key, Node: to, Epoch: pull.Epoch})
		}
	}
	return ops
}

// pullTarget returns the next owner of a pulled shard, or "" if the shard must stay.
func (pl *planner) pullTarget(pull Pull, gained map[member.NodeID]int) member.NodeID {
	name := pull.Key.Type
	row, ok := pl.in.Table.Get(pull.Key)
	_, external := pl.strategy(name).(allocation.External)
	if !ok || external || row.Epoch != pull.Epoch || pl.isExempt(pull.Key, &row) || pl.isSuspended(row.Owner) {
		return ""
	}

	view := member.View{Members: pl.in.Members}
	caller, ok := view.Find(pull.By)
	owner, _ := view.Find(row.Owner)
	if !ok {
		return ""
	}

	tr := pl.in.Table.types[name]
	var to member.NodeID
	hosts, fewest := 0, 0
	for _, m := range pl.in.Members {
		if !pl.mayOwn(m, name, tr) {
			continue
		}
		hosts++

		// If the caller and the owner look alike although their programs differ, only the caller itself is known to fit.
		fits := m.ID == caller.ID || (m.SameProgram(caller) && !m.SameProgram(owner))
		if held := tr.held[m.ID] + gained[m.ID]; fits && m.ID != owner.ID && (to == "" || held < fewest) {
			to, fewest = m.ID, held
		}
	}

	// Without the limit, the first of many new nodes would take the load of the whole cluster.
	if fewest*hosts >= 2*len(tr.rows) {
		return ""
	}
	return to
}

// isExempt reports whether a shard must not move, unless its owner leaves or it is pinned to another member.
func (pl *planner) isExempt(k Key, row *Shard) bool {
	return isExemptFromRebalance(row) || pl.isPulledTo(k, row.Owner)
}

func (pl *planner) isPulledTo(k Key, id member.NodeID) bool {
	return pl.in.Pulled != nil && pl.in.Pulled(k) == id
}
