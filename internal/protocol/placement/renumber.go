package placement

import (
	"fmt"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Wanted returns the number of shards that the named entity type should be resized to, or
// 0 if it should not be resized. have is the type's current number of shards.
//
// A type is resized only if it allows resizing (see member.Type) and all members that
// declare it agree on the new number. Members that are leaving are ignored. In a rolling
// update, the old number therefore applies until the last old member leaves.
//
// Before a type is resized, all of its shards are released. Old and new shards therefore
// never run at the same time.
func Wanted(members []member.Member, name string, have int) int {
	want := 0
	for _, m := range members {
		if m.Status != member.Joining && m.Status != member.Up {
			continue
		}
		t, ok := m.Type(name)
		switch {
		case !ok:
			continue
		case !t.Resizes, want != 0 && t.Shards != want:
			return 0
		}
		want = t.Shards
	}

	if want == have {
		return 0
	}
	return want
}

// recall takes all shards from their owners. The table gets the new number when the last one is released.
func (tp *typePlan) recall(want int) {
	n := 0
	for i := range tp.rows {
		row := &tp.rows[i]
		if row.State != Running {
			continue
		}
		if tp.atLimit() {
			break
		}
		tp.out.Ops = append(tp.out.Ops, Op{Kind: Recall, Key: Key{tp.name, i}, Epoch: row.Epoch})
		n++
	}
	if n > 0 {
		tp.addReason(tp.name, Renumber, n, fmt.Sprintf("all members that stay have %d shards instead of %d: they begin when the present ones have stopped", want, len(tp.rows)))
	}
}

// Resize changes the number of shards of a type. It does nothing while one of them has an owner.
func (t *Table) Resize(name string, n int) []Change {
	tr := t.types[name]
	if tr == nil || n < 1 || n > MaxShards || n == len(tr.rows) || tr.states[Unassigned] != len(tr.rows) {
		return nil
	}
	rows := tr.rows
	for _, row := range rows {
		t.adjustCounts(tr, row, -1)
	}

	tr.rows, tr.orphans = make([]Shard, n), make([]bool, n)
	copy(tr.rows, rows)
	out := make([]Change, n)
	for i, row := range tr.rows {
		t.adjustCounts(tr, row, 1)
		out[i] = Change{Key: Key{Type: name, Shard: i}, Row: row}
	}
	return out
}

// Unregister removes a type, unless one of its shards has an owner.
func (t *Table) Unregister(name string) bool {
	tr := t.types[name]
	if tr == nil || tr.states[Unassigned] != len(tr.rows) {
		return false
	}
	delete(t.types, name)
	return true
}
