package table

import (
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// addTypes adds a new member's unknown types to the table.
func (t *Table) addTypes(d *Delta, known []member.Type) error {
	news := slices.DeleteFunc(slices.Clone(known), func(k member.Type) bool { return t.Types[k.Name] > 0 })
	if len(news) == 0 {
		return nil
	}
	t.Retyped = t.Index
	for _, k := range news {
		if err := t.Shards.Register(k.Name, k.Shards); err != nil {
			return err
		}
		t.Shards.SetRole(k.Name, k.Role)
		t.Types[k.Name] = k.Shards
		for i, row := range t.Shards.Shards(k.Name) {
			d.Shards = append(d.Shards, placement.Change{Key: placement.Key{Type: k.Name, Shard: i}, Row: row})
		}
	}
	t.Shards.Watch(t.members.ordered) // a new type may have added a role
	return nil
}

// forgetTypes removes the types that no member has any more.
func (t *Table) forgetTypes(d Delta) {
	if !slices.ContainsFunc(d.Members, func(m member.Member) bool { return m.Status == member.Removed }) || len(t.members.ordered) == 0 {
		return
	}
	for name := range t.Types {
		known := slices.ContainsFunc(t.members.ordered, func(m member.Member) bool { return m.Knows(name) })
		if !known && t.Shards.Unregister(name) {
			delete(t.Types, name)
			t.Retyped = t.Index
		}
	}
}

// resizeTypes applies the shard count that a type's members request, once all of its shards
// have been released.
func (t *Table) resizeTypes(d *Delta) {
	if len(d.Members)+len(d.Shards) == 0 {
		return
	}
	for _, name := range t.Shards.Types() {
		have := t.Types[name]
		if t.Shards.Count(name, placement.Unassigned) < have {
			continue
		}
		if rows := t.Shards.Resize(name, placement.Wanted(t.members.ordered, name, have)); rows != nil {
			t.Types[name], t.Retyped, t.Resized = len(rows), t.Index, t.Index
			d.Shards = append(d.Shards, rows...)
		}
	}
}
