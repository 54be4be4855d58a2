package placement

import "github.com/holdfast-go/holdfast/cluster/member"

// An Op is a proposed change to one shard's row in the table. Ops come from [Plan], from
// a shard's owner, or from an operator. An Op is ignored if the row has changed in the
// meantime and the Op no longer applies.
type Op struct {
	Kind OpKind
	Key  Key
	// Node is the target node. It is the new owner for Assign, the destination for
	// BeginMove and OrderMove, and the preferred owner for Pin.
	Node member.NodeID
	// Epoch is the shard's epoch when the Op was proposed. BeginMove, OrderMove, Recall
	// and Release are ignored if the epoch has changed since then.
	Epoch uint64
}

// OpKind identifies the change that an Op makes. The numeric values are sent to other
// nodes, so new kinds must be added at the end.
type OpKind uint8

// Kinds of Op.
const (
	// Assign gives an Unassigned shard to Node.
	Assign OpKind = 1 + iota
	// BeginMove starts moving a Running shard to Node. The shard becomes Moving.
	BeginMove
	// Release records that the owner has stopped the shard. The shard becomes Unassigned,
	// but keeps its planned next owner (Shard.To).
	Release
	// OrderMove is like BeginMove, but is requested by an operator. Rebalancing then
	// leaves the shard at its new owner.
	OrderMove
	// Settle allows a shard to be rebalanced again after OrderMove.
	Settle
	// CordonShard keeps a shard at its current owner for as long as that node can own it.
	CordonShard
	// UncordonShard cancels CordonShard.
	UncordonShard
	// Pin makes Node the preferred owner.
	Pin
	// Unpin cancels Pin.
	Unpin
	// Recall asks the owner to stop a Running shard, because the type's number of shards
	// is about to change. The shard becomes Moving, but has no next owner.
	Recall
)

// Known reports whether k is a kind of this version.
func (k OpKind) Known() bool { return k >= Assign && k <= Recall }

// String returns the kind in words.
func (k OpKind) String() string {
	names := [...]string{"unknown", "assign", "begin-move", "release", "order-move", "settle", "cordon-shard", "uncordon-shard", "pin", "unpin", "recall"}
	if !k.Known() {
		return names[0]
	}
	return names[k]
}

// Apply applies ops to the table and returns the rows that changed. index is the table
// index of this update, and becomes the epoch of any newly assigned shard. eligible
// reports whether a node may currently receive shards.
//
// Apply skips ops that are out of date. The next call to [Plan] proposes new ones if
// needed.
func (t *Table) Apply(index uint64, ops []Op, eligible func(member.NodeID) bool) []Change {
	out := make([]Change, 0, len(ops))
	for _, op := range ops {
		tr := t.types[op.Key.Type]
		if tr == nil || op.Key.Shard < 0 || op.Key.Shard >= len(tr.rows) {
			continue
		}
		row := tr.rows[op.Key.Shard]
		if !t.applyOp(tr, &row, index, op, eligible) {
			continue
		}
		t.setRow(tr, op.Key.Shard, row)
		out = append(out, Change{Key: op.Key, Row: row})
	}
	return out
}

// applyOp changes row by op, and reports whether it did.
func (t *Table) applyOp(tr *typeRows, row *Shard, index uint64, op Op, eligible func(member.NodeID) bool) bool {
	switch op.Kind {
	case Assign:
		if row.State != Unassigned || !eligible(op.Node) {
			return false
		}
		row.Ordered = row.Ordered && row.To == op.Node
		row.State, row.Owner, row.Epoch, row.To, row.Since = Running, op.Node, index, "", index
	case BeginMove, OrderMove:
		if row.State != Running || row.Epoch != op.Epoch || row.Owner == op.Node || !eligible(op.Node) {
			return false
		}
		row.State, row.To, row.Since = Moving, op.Node, index
		row.Ordered = op.Kind == OrderMove
		row.Moves = row.Moves.next(t.updates[tr.role].Number)
	case Recall:
		if row.State != Running || row.Epoch != op.Epoch {
			return false
		}
		row.State, row.Since, row.Ordered = Moving, index, false
		row.Moves = row.Moves.next(t.updates[tr.role].Number)
	case Release:
		if row.State == Unassigned || row.Epoch != op.Epoch {
			return false
		}
		t.unassign(tr, row, index)
	case Settle:
		if !row.Ordered {
			return false
		}
		row.Ordered = false
	case CordonShard, UncordonShard:
		cordon := op.Kind == CordonShard
		if row.Cordoned == cordon {
			return false
		}
		row.Cordoned = cordon
	case Pin, Unpin:
		if op.Kind == Unpin {
			op.Node = ""
		}
		if row.Pinned == op.Node {
			return false
		}
		row.Pinned = op.Node
	default:
		return false
	}
	return true
}

// unassign takes a shard from its owner.
func (t *Table) unassign(tr *typeRows, row *Shard, index uint64) {
	if row.State == Running {
		row.Moves = row.Moves.next(t.updates[tr.role].Number)
	}
	row.State, row.Owner, row.Since = Unassigned, "", index
	row.Ordered = row.Ordered && row.To != ""
}

// Drop unassigns all shards that the node owns, and returns the rows that changed. Call
// it when the node's session has expired, or the node was marked down or removed.
//
// Shards that were moving to the node lose their destination. They remain Moving, because
// their current owner is already stopping them.
func (t *Table) Drop(index uint64, id member.NodeID) []Change {
	return t.updateRowsOf(id, func(tr *typeRows, row *Shard) bool {
		switch {
		case row.Owner == id && row.State != Unassigned:
			t.unassign(tr, row, index)
		case row.To == id:
			row.To, row.Since, row.Ordered = "", index, false
		default:
			return false
		}
		return true
	})
}

// Forget removes the pins to a removed node, and returns the rows that changed.
func (t *Table) Forget(id member.NodeID) []Change {
	return t.updateRowsOf(id, func(_ *typeRows, row *Shard) bool {
		if row.Pinned != id {
			return false
		}
		row.Pinned = ""
		return true
	})
}

// updateRowsOf calls change for the rows that name a node, in order, and returns those for which it returned true.
func (t *Table) updateRowsOf(id member.NodeID, change func(tr *typeRows, row *Shard) bool) []Change {
	if id == "" {
		return nil
	}
	var out []Change
	for _, name := range t.Types() {
		tr := t.types[name]
		for i := 0; i < len(tr.rows) && tr.named[id] > 0; i++ {
			row := tr.rows[i]
			if (row.Owner != id && row.To != id && row.Pinned != id) || !change(tr, &row) {
				continue
			}
			t.setRow(tr, i, row)
			out = append(out, Change{Key: Key{Type: name, Shard: i}, Row: row})
		}
	}
	return out
}

// Restamp gives every assigned shard a new epoch and cancels all moves. Call it when the
// table is carried over into a new generation of the cluster. The new epochs ensure that
// messages from the previous generation are not accepted.
func (t *Table) Restamp(index uint64) {
	for _, tr := range t.types {
		for i, row := range tr.rows {
			switch row.State {
			case Unassigned:
				row.Epoch, row.Since = 0, index
			case Moving:
				row.Ordered = false
				fallthrough
			case Running:
				row.State, row.To, row.Epoch, row.Since = Running, "", index, index
			}
			t.setRow(tr, i, row)
		}
	}
}
