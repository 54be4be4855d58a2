package placement

import (
	"fmt"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// threeParts returns an input with the members a and b and three types, each of which fills a part.
func threeParts(t *testing.T) Input {
	in := Input{Table: NewTable()}
	for i := range 3 {
		if err := in.Table.Register(fmt.Sprint("t", i), partShards+1); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []member.NodeID{"a", "b"} {
		in.Members = append(in.Members, member.Member{Node: member.Node{ID: id, Addr: string(id) + ":1"}, Status: member.Up})
	}
	return in
}

func anyMember(member.NodeID) bool { return true }

func TestPlanInPartsSeesChangesBetweenParts(t *testing.T) {
	in, parts := threeParts(t), 0
	d := Policy{MaxOps: MaxShards}.PlanInParts(func(part func(Input)) {
		part(in)
		parts++
		in.Members[1].Status = member.Down
		in.Table.Unregister("t1")
	})
	if parts != 2 || len(d.Ops) != 2*(partShards+1) {
		t.Fatalf("got %d ops in %d parts, want those of two types in a part each", len(d.Ops), parts)
	}
	for _, op := range d.Ops {
		if op.Node == "b" && op.Key.Type != "t0" {
			t.Fatalf("got %+v after b was marked down", op)
		}
	}
}

// Each type has an odd number of shards, and the members must take turns with the extra one.
func TestPlanBalancesAcrossParts(t *testing.T) {
	in := threeParts(t)
	in.Table.Apply(1, Plan(in, Policy{MaxOps: MaxShards}).Ops, anyMember)
	if a, b := in.Table.Owned("a"), in.Table.Owned("b"); a-b != 1 {
		t.Errorf("got %d and %d shards, want a difference of 1", a, b)
	}
}

func TestPlanLimitsMovesAcrossParts(t *testing.T) {
	in := threeParts(t)
	in.Table.Apply(1, Plan(Input{Table: in.Table, Members: in.Members[:1]}, Policy{MaxOps: MaxShards}).Ops, anyMember)
	in.Table.Apply(2, []Op{{Kind: BeginMove, Key: Key{"t2", 0}, Node: "b", Epoch: 1}}, anyMember)
	for _, limit := range []int{DefaultMaxMoves, partShards + 100} {
		if got := len(Plan(in, Policy{MaxMoves: limit, MaxOps: MaxShards}).Ops); got >= limit || got < limit*3/4 {
			t.Errorf("got %d moves in addition to the current one, want close to the limit of %d", got, limit)
		}
	}
}

func TestPlanDoesNotWeighIdleTypes(t *testing.T) {
	in, loads := threeParts(t), &Loads{}
	in.Table.Apply(1, Plan(in, Policy{}).Ops, anyMember)
	for _, tt := range []struct{ listed, rest float64 }{{0, 0}, {1, 0}, {0, 1}} {
		loads.Report(in.Table, LoadReport{Node: "a", Shards: []ShardLoad{{Key{"t0", 0}, tt.listed}}, Rest: map[string]float64{"t0": tt.rest}})
		if w, _ := loads.weigh("t0", in.Table.types["t0"]); (w.by != nil) != (tt.listed+tt.rest > 0) {
			t.Errorf("%+v: got %d weights, want them only if there is load", tt, len(w.by))
		}
	}
}
