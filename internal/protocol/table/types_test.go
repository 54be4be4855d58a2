package table

import (
	"maps"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// knowing returns a member that reports its types: names and numbers of shards.
func knowing(id string, types ...member.Type) member.Member {
	if types == nil {
		types = []member.Type{}
	}
	return member.Member{Node: member.Node{ID: member.NodeID(id), Addr: id + ":1"}, Types: types}
}

func TestTableHasTypesOfItsMembers(t *testing.T) {
	a, b, c := member.Type{Name: "a", Shards: 2}, member.Type{Name: "b", Shards: 3, Role: "back"}, member.Type{Name: "c", Shards: 1, Calls: true}
	tb := New()
	has := func(when string, want ...string) {
		t.Helper()
		if got := slices.Sorted(maps.Keys(tb.Types)); !slices.Equal(got, want) || !slices.Equal(tb.Shards.Types(), want) {
			t.Errorf("%s: got types %v and shards of %v, want %v", when, got, tb.Shards.Types(), want)
		}
		if _, err := FromSnapshot(tb.Snapshot()); err != nil {
			t.Errorf("%s: %v", when, err)
		}
	}
	apply(t, tb, Form{Generation: 1, Types: map[string]int{"a": 2}, Member: knowing("first", a)})
	apply(t, tb, Join{Member: knowing("second", a)})
	has("nothing new", "a")
	if tb.Retyped != 0 {
		t.Errorf("nothing new: got the types changed at %d", tb.Retyped)
	}

	apply(t, tb, Join{Member: knowing("third", b, c)})
	has("a member adds two", "a", "b", "c")
	if m, _ := tb.Member("first"); tb.Retyped != tb.Index || tb.Shards.Role("b") != "back" || m.Knows("b") || !m.Hosts("a", "", 2) {
		t.Errorf("got types changed at %d, role %q, and the first member %+v: want %d, back, and that it has what there was", tb.Retyped, tb.Shards.Role("b"), m, tb.Index)
	}

	apply(t, tb, SetStatus{ID: "third", Status: member.Down})
	has("its member is down", "a", "b", "c")
	apply(t, tb, SetStatus{ID: "third", Status: member.Removed})
	has("its member is removed", "a")
}

func TestShardCountChangesWhenNoShardIsOwned(t *testing.T) {
	two, four := member.Type{Name: "p", Shards: 2, Resizes: true}, member.Type{Name: "p", Shards: 4, Resizes: true}
	tb := New()
	place := func(ops ...placement.Op) Delta { return apply(t, tb, Place{Ops: ops}) }
	key := func(i int) placement.Key { return placement.Key{Type: "p", Shard: i} }
	apply(t, tb, Form{Generation: 1, Types: map[string]int{"p": 2}, Member: knowing("old", two)})
	apply(t, tb, Join{Member: knowing("new", four)})
	apply(t, tb, SetStatus{ID: "new", Status: member.Up})
	place(placement.Op{Kind: placement.Assign, Key: key(0), Node: "old"}, placement.Op{Kind: placement.Assign, Key: key(1), Node: "new"})
	apply(t, tb, SetStatus{ID: "old", Status: member.Leaving})
	input := func() placement.Input { return placement.Input{Table: tb.Shards, Members: tb.Members()} }
	plan := placement.Plan(input(), placement.Policy{})
	if len(plan.Ops) != 2 || plan.Ops[0].Kind != placement.Recall || plan.Ops[1].Kind != placement.Recall {
		t.Fatalf("got plan %+v, want both shards recalled", plan)
	}

	place(plan.Ops...)
	release := func(i int) Delta {
		row, _ := tb.Shards.Get(key(i))
		op := placement.Op{Kind: placement.Release, Key: key(i), Epoch: row.Epoch}
		if follow := placement.Follow(input(), []placement.Op{op}); len(follow) > 0 {
			t.Errorf("got %+v, want nothing assigned before the number has changed", follow)
		}
		return place(op)
	}
	release(0)
	if tb.Types["p"] != 2 || len(placement.Plan(input(), placement.Policy{}).Ops) > 0 {
		t.Errorf("one of two still runs: got %d shards, want 2 and nothing planned", tb.Types["p"])
	}
	if d := release(1); tb.Types["p"] != 4 || len(d.Shards) != 5 || tb.Retyped != tb.Index {
		t.Errorf("got %d shards and %+v, want 4, and all changes reported", tb.Types["p"], d)
	}
	if plan := placement.Plan(input(), placement.Policy{}); len(plan.Ops) != 4 {
		t.Errorf("got plan %+v, want all four assigned", plan)
	}
}
