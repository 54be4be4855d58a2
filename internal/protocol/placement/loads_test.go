package placement

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// A type is weighed again after a change of its rows or of the loads, but not after moves of other types.
func TestWeightsAreReusedUntilChange(t *testing.T) {
	const shards = 20
	r, nodes := rand.New(rand.NewPCG(1, 1)), []member.NodeID{"a", "b", "c"}
	table, loads := NewTable(), &Loads{}
	assign := func(name string, shard int, to member.NodeID) {
		table.setRow(table.types[name], shard, Shard{State: Running, Owner: to})
	}
	report := func(id member.NodeID) {
		loads.Report(table, LoadReport{Node: id, Rest: map[string]float64{"account": 1 + 100*r.Float64()}})
	}
	for _, name := range []string{"account", "cart"} {
		if err := table.Register(name, shards); err != nil {
			t.Fatal(err)
		}
		for shard := range shards {
			assign(name, shard, nodes[shard%len(nodes)])
		}
	}
	report("a")

	accounts, reused := table.types["account"], 0
	for step := range 300 {
		switch node := nodes[r.IntN(len(nodes))]; r.IntN(4) {
		case 0:
			assign("account", r.IntN(shards), node)
		case 1:
			loads.Forget(node)
		default:
			report(node)
		}
		got, gotHeld := loads.weigh("account", accounts)
		if want, wantHeld := loads.types["account"].weigh(accounts); !reflect.DeepEqual(got, want) || !reflect.DeepEqual(gotHeld, wantHeld) {
			t.Fatalf("step %d: got %v and %v, want %v and %v", step, got, gotHeld, want, wantHeld)
		}

		assign("cart", r.IntN(shards), "b")
		if again, _ := loads.weigh("account", accounts); len(got.by) > 0 {
			reused++
			if &again.by[0] != &got.by[0] {
				t.Fatalf("step %d: the accounts were weighed again after a cart had moved", step)
			}
		}
	}
	if reused == 0 {
		t.Error("no step had measured loads")
	}
}
