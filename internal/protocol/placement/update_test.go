package placement_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/sharding/allocation"
)

// deployment plays a cluster whose nodes are replaced: the leader plans, owners
// release, members come and go.
type deployment struct {
	t       *testing.T
	seed    uint64
	rng     *rand.Rand
	tab     *placement.Table
	members []member.Member
	index   uint64
	born    int
	with    allocation.Strategy
	policy  placement.Policy
	history placement.History
}

func newDeployment(t *testing.T, seed uint64, nodes, shards int) *deployment {
	t.Helper()
	d := &deployment{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 11)), tab: placement.NewTable(), with: allocation.Balanced{}, policy: placement.Policy{MaxMoves: 10}}
	if err := d.tab.Register("t", shards); err != nil {
		t.Fatal(err)
	}
	for range nodes {
		d.join("1")
	}
	d.settle()
	return d
}

// join brings a node up: a Joining member first.
func (d *deployment) join(version string) {
	d.born++
	m := withVersion(mem(fmt.Sprintf("n%03d", d.born), member.Joining), version)
	m.Addr = fmt.Sprintf("10.0.%d.%d:1", d.rng.IntN(250), d.born)
	m.JoinedAt = uint64(d.born)
	m.Zone = string(rune('x' + d.born%3))
	d.members = append(d.members, m)
	d.tab.Watch(d.members)
	d.step()
	d.members[len(d.members)-1].Status = member.Up
	d.tab.Watch(d.members)
}

func (d *deployment) leave(i int) {
	d.members[i].Status = member.Leaving
	d.tab.Watch(d.members)
}

// olds are the indexes of members with the old version that are Up.
func (d *deployment) olds() (out []int) {
	for i, m := range d.members {
		if m.AppVersion == "1" && m.Status == member.Up {
			out = append(out, i)
		}
	}
	return out
}

// step plans, applies, releases some of what moves, and removes who is empty. It
// reports whether something is left to do.
func (d *deployment) step() bool {
	d.t.Helper()
	in := placement.Input{Table: d.tab, Members: d.members, Strategy: func(string) allocation.Strategy { return d.with }}
	if d.rng.IntN(4) == 0 { // the leader changes: another one decides the same
		copied, err := placement.Load(d.tab.Rows())
		if err != nil {
			d.t.Fatal(err)
		}
		copied.SetUpdates(d.tab.Updates())
		in.Table = copied
	}

	plan := placement.Plan(in, d.policy)
	d.index++
	observe(d.t, &d.history, d.seed, d.tab.Apply(d.index, plan.Ops, func(id member.NodeID) bool {
		for _, m := range d.members {
			if m.ID == id {
				return m.Status == member.Up
			}
		}
		return false
	}))
	observe(d.t, &d.history, d.seed, releaseSome(d.tab, d.rng, &d.index))
	kept := d.members[:0:0]
	for _, m := range d.members {
		if m.Status != member.Leaving || d.tab.Owned(m.ID) > 0 {
			kept = append(kept, m)
		}
	}

	gone := len(d.members) - len(kept)
	d.members = kept
	d.tab.Watch(d.members)
	return len(plan.Ops) > 0 || gone > 0 || !d.tab.Settled()
}

func (d *deployment) settle() {
	d.t.Helper()
	for round := 0; d.step(); round++ {
		if round > 2000 {
			d.t.Fatalf("seed %d: not settled", d.seed)
		}
	}
}

// some lets a random number of steps pass.
func (d *deployment) some() {
	for range d.rng.IntN(6) {
		d.step()
	}
}

// moved checks the counters of the last update, and that version 2 has everything.
func (d *deployment) moved(how string, most int) {
	d.t.Helper()
	u := d.tab.Update("t")
	if u.Number != 1 || u.Mixed {
		d.t.Fatalf("seed %d: %s: update got %+v, want the first one at its end", d.seed, how, u)
	}
	version := map[member.NodeID]string{}
	for _, m := range d.members {
		version[m.ID] = m.AppVersion
	}
	for i, row := range d.tab.Shards("t") {
		if n := row.Moves.In(u.Number); n > most || n < 1 || version[row.Owner] != "2" {
			d.t.Fatalf("seed %d: %s: shard %d moved %d times to %s of version %q, want 1 to %d times to version 2", d.seed, how, i, n, row.Owner, version[row.Owner], most)
		}
	}
}

// With as many new nodes as old ones, every shard moves exactly once, whether the
// old ones leave at once, one after another, or late.
func TestDoubledUpdateMovesShardsOnce(t *testing.T) {
	slowtest.Skip(t)
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 12))
		n := 1 + rng.IntN(6)
		for _, with := range []allocation.Strategy{allocation.Balanced{}, allocation.LeastShard{}, allocation.ConsistentHash{}} {
			d := newDeployment(t, seed, n, n+rng.IntN(120))
			d.with = with
			d.settle()
			for range n {
				d.join("2")
				d.some()
			}

			if rng.IntN(2) == 0 {
				d.settle() // nobody has left, and still
				for _, i := range d.olds() {
					if got := d.tab.Owned(d.members[i].ID); got != 0 {
						t.Fatalf("seed %d: %s: an old node still owns %d shards, want all to have gone ahead", seed, with.Name(), got)
					}
				}
			}

			for olds := d.olds(); len(olds) > 0; olds = d.olds() {
				d.leave(olds[rng.IntN(len(olds))])
				if rng.IntN(2) == 0 {
					d.some()
				}
			}
			d.settle()
			d.moved(with.Name(), 1)
		}
	}
}

// One node comes, one goes, and so on: every shard moves once.
func TestSequentialUpdateMovesShardsOnce(t *testing.T) {
	slowtest.Skip(t)
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 13))
		n := 2 + rng.IntN(6)
		d := newDeployment(t, seed, n, n*(1+rng.IntN(20)))
		for range n {
			d.join("2")
			d.settle()
			olds := d.olds()
			d.leave(olds[rng.IntN(len(olds))])
			d.settle()
		}
		d.moved("one comes, one goes", 1)
	}
}

// Nodes stop before their replacements come, one by one or in batches of any
// size that leave somebody: every shard moves at most twice until all run the new
// version. Batches may leave the new ones with uneven shares, which are evened out
// afterwards.
func TestStopFirstUpdateLimitsMoves(t *testing.T) {
	slowtest.Skip(t)
	for seed := range uint64(120) {
		rng := rand.New(rand.NewPCG(seed, 14))
		n := 2 + rng.IntN(6)
		d := newDeployment(t, seed, n, n*(1+rng.IntN(20)))
		single := seed%2 == 0
		for olds := d.olds(); len(olds) > 0; olds = d.olds() {
			batch := 1 + rng.IntN(len(olds))
			if len(olds) == n {
				batch = min(batch, n-1)
			}
			if single {
				batch = 1
			}

			for i := range batch {
				d.leave(olds[i])
			}
			for d.tab.Update("t").Mixed && len(d.olds()) == 0 {
				d.step()
			}

			for i, row := range d.tab.Shards("t") {
				if n := row.Moves.In(1); n > 2 {
					t.Fatalf("seed %d: shard %d moved %d times, want at most 2", seed, i, n)
				}
			}

			d.settle()
			for range batch {
				d.join("2")
				d.some()
			}
			d.settle()
		}

		if single {
			d.moved("one goes, one comes", 2)
		}
	}
}

func TestUpdateStartsWhenVersionsDiffer(t *testing.T) {
	tab := table(t, "a b a b")
	members := ups("ab")
	tab.Watch(members)
	if got := tab.Update("t"); got != (placement.Update{}) {
		t.Errorf("update of one version got %+v, want none", got)
	}

	c := withVersion(mem("c", member.Joining), "2")
	members = append(members, c)
	tab.Watch(members)
	want := placement.Update{Number: 1, Had: 2, Mixed: true}
	if got := tab.Update("t"); got != want {
		t.Errorf("update got %+v, want %+v", got, want)
	}

	tab.Apply(50, []placement.Op{{Kind: placement.BeginMove, Key: placement.Key{Type: "t"}, Node: "b", Epoch: 1}}, all)
	members[2].Status = member.Up
	members[0].Status, members[1].Status = member.Exiting, member.Down
	tab.Watch(members)
	want.Mixed = false
	if got := tab.Update("t"); got != want {
		t.Errorf("update after its end got %+v, want %+v", got, want)
	}

	row, _ := tab.Get(placement.Key{Type: "t"})
	if row.Moves.In(1) != 1 || row.Moves.In(2) != 0 || row.Moves.Total != 1 {
		t.Errorf("moves got %+v, want one in the first update", row.Moves)
	}
	tab.Drop(60, "a")
	if row, _ := tab.Get(placement.Key{Type: "t"}); row.Moves.Total != 1 {
		t.Errorf("the end of a move was counted again: %+v", row.Moves)
	}
	if row, _ := tab.Get(placement.Key{Type: "t", Shard: 2}); row.Moves.Total != 1 {
		t.Errorf("a lost owner was not counted: %+v", row.Moves)
	}
}

// A canary gets at most twice the average number of shards.
func TestCanaryShareIsLimited(t *testing.T) {
	d := newDeployment(t, 1, 5, 100)
	d.join("2")
	d.settle()
	canary := d.members[len(d.members)-1].ID
	if got := d.tab.Owned(canary); got != 0 {
		t.Errorf("the canary was given %d shards although nobody left, want none", got)
	}
	for range 3 {
		d.leave(d.olds()[0])
		d.settle()
	}
	if got, limit := d.tab.Owned(canary), 2*100/3+1; got > limit {
		t.Errorf("the canary owns %d shards, want at most %d", got, limit)
	}
}

func TestOperatorsWishesAreObeyed(t *testing.T) {
	key := func(i int) placement.Key { return placement.Key{Type: "t", Shard: i} }
	tests := []struct {
		name    string
		table   string
		ops     []placement.Op
		members []member.Member
		cordons map[member.NodeID]placement.Cordon
		want    string
	}{
		{"a cordoned member gets nothing and keeps what it has", "a a a . . .", nil, ups("ab"), map[member.NodeID]placement.Cordon{"a": placement.Cordoned}, "a a a b b b"},
		{"a drained member is evacuated", "a a b", nil, ups("abc"), map[member.NodeID]placement.Cordon{"a": placement.Draining}, "a>c a>b b"},
		{"a cordoned shard is not moved to even out", "a a a a", []placement.Op{{Kind: placement.CordonShard, Key: key(0)}, {Kind: placement.CordonShard, Key: key(1)}}, ups("ab"), nil, "a a a>b a>b"},
		{"a cordoned shard leaves with its owner", "a b", []placement.Op{{Kind: placement.CordonShard, Key: key(0)}}, []member.Member{mem("a", member.Leaving), mem("b", member.Up)}, nil, "a>b b"},
		{"a pin is followed, and another shard evens that out", "a a b b", []placement.Op{{Kind: placement.Pin, Key: key(0), Node: "b"}}, ups("ab"), nil, "a>b a b>a b"},
		{"a pin to a cordoned member waits", "a a b b", []placement.Op{{Kind: placement.Pin, Key: key(0), Node: "b"}}, ups("ab"), map[member.NodeID]placement.Cordon{"b": placement.Cordoned}, "a a b b"},
		{"a pin wins for an unassigned shard", ". b b b", []placement.Op{{Kind: placement.Pin, Key: key(0), Node: "b"}}, ups("ab"), nil, "b b b b"},
		{"a shard moved by order is not moved back", "a a", []placement.Op{{Kind: placement.OrderMove, Key: key(0), Node: "b", Epoch: 1}, {Kind: placement.OrderMove, Key: key(1), Node: "b", Epoch: 2}}, ups("ab"), nil, "b b"},
		{"a wish of an order survives the release", "a>b a", []placement.Op{{Kind: placement.Release, Key: key(0), Epoch: 1}}, ups("ab"), nil, "b a"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tab := table(t, tt.table)
			tab.Apply(500, tt.ops, all)
			for i, row := range tab.Shards("t") {
				if row.Ordered && row.State == placement.Moving { // arrives
					tab.Apply(501, []placement.Op{{Kind: placement.Release, Key: key(i), Epoch: row.Epoch}, {Kind: placement.Assign, Key: key(i), Node: row.To}}, all)
				}
			}
			in := placement.Input{Table: tab, Members: tt.members, Cordoned: func(id member.NodeID) placement.Cordon { return tt.cordons[id] }}
			tab.Apply(1000, placement.Plan(in, placement.Policy{}).Ops, all)
			if got := draw(tab, "t"); got != tt.want {
				t.Errorf("table got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestObsoleteLoadsAreForgotten(t *testing.T) {
	tab := table(t, "a a b b")
	var l placement.Loads
	key := func(i int) placement.Key { return placement.Key{Type: "t", Shard: i} }
	l.Report(tab, placement.LoadReport{Node: "a", Shards: []placement.ShardLoad{{Key: key(0), Load: 9}, {Key: key(2), Load: 9}, {Key: key(99), Load: 9}}, Rest: map[string]float64{"t": 2, "no": 1}})
	for i, want := range []float64{9, 2, -1, -1} {
		got, ok := l.Of(tab, key(i))
		if !ok {
			got = -1
		}
		if got != want {
			t.Errorf("load of shard %d got %v, want %v", i, got, want)
		}
	}

	l.Report(tab, placement.LoadReport{Node: "a", Shards: []placement.ShardLoad{{Key: key(1), Load: 3}}, Rest: map[string]float64{"t": 1}})
	if got, _ := l.Of(tab, key(0)); got != 1 {
		t.Errorf("a shard that is not named any more got %v, want the rest's 1", got)
	}
	l.Forget("a")
	if _, ok := l.Of(tab, key(0)); ok {
		t.Error("the load of a node that was removed is known")
	}

	var none *placement.Loads
	if _, ok := none.Of(tab, key(0)); ok {
		t.Error("nothing knows a load")
	}
}

func TestSingleUserCausesNoMoves(t *testing.T) {
	for _, shards := range []int{8, 64, 1000} {
		tab := placement.NewTable()
		if err := tab.Register("t", shards); err != nil {
			t.Fatal(err)
		}
		var ops []placement.Op
		for i := range shards {
			ops = append(ops, placement.Op{Kind: placement.Assign, Key: placement.Key{Type: "t", Shard: i}, Node: member.NodeID("abc"[i%3 : i%3+1])})
		}

		tab.Apply(1, ops, all)
		members := ups("abc")
		for load := 0.0; load <= 2; load += 0.1 { // as the average of a minute grows
			var loads placement.Loads
			for _, m := range members {
				r := placement.LoadReport{Node: m.ID, Rest: map[string]float64{"t": 0}}
				if m.ID == "a" {
					r.Shards = []placement.ShardLoad{{Key: placement.Key{Type: "t"}, Load: load}}
				}
				loads.Report(tab, r)
			}
			if d := placement.Plan(placement.Input{Table: tab, Members: members, Loads: &loads}, placement.Policy{}); len(d.Ops) > 0 {
				t.Fatalf("%d shards, %.1f calls/s: got %v, want nothing to move", shards, load, d.Reasons)
			}
		}
	}
}

// A few shards have all of the load when a node joins: it gets its part of them,
// and of the others too.
func TestJoinUnderSkewedLoadGetsFairShare(t *testing.T) {
	const shards, hot = 1000, 20
	tab := placement.NewTable()
	if err := tab.Register("t", shards); err != nil {
		t.Fatal(err)
	}

	key := func(i int) placement.Key { return placement.Key{Type: "t", Shard: i} }
	var ops []placement.Op
	for i := range shards {
		ops = append(ops, placement.Op{Kind: placement.Assign, Key: key(i), Node: member.NodeID("abcd"[i%4 : i%4+1])})
	}

	tab.Apply(1, ops, all)
	members := ups("abcde")
	isHot := func(i int) bool { return i%(shards/hot) == i/(shards/hot)%4 }
	for index := uint64(2); ; index++ {
		if index > 500 {
			t.Fatal("not settled after 500 plans")
		}
		var loads placement.Loads
		for _, m := range members {
			r := placement.LoadReport{Node: m.ID, Rest: map[string]float64{"t": 0}}
			for i, row := range tab.Shards("t") {
				if row.Owner == m.ID && isHot(i) {
					r.Shards = append(r.Shards, placement.ShardLoad{Key: key(i), Load: 25})
				}
			}
			loads.Report(tab, r)
		}

		d := placement.Plan(placement.Input{Table: tab, Members: members, Loads: &loads}, placement.Policy{})
		if len(d.Ops) == 0 && tab.Settled() {
			break
		}
		tab.Apply(index, d.Ops, all)
		for i, row := range tab.Shards("t") {
			if row.State == placement.Moving {
				tab.Apply(index, []placement.Op{{Kind: placement.Release, Key: key(i), Epoch: row.Epoch}}, all)
			}
		}
	}

	count, busy := map[member.NodeID]int{}, map[member.NodeID]int{}
	for i, row := range tab.Shards("t") {
		count[row.Owner]++
		if isHot(i) {
			busy[row.Owner]++
		}
	}

	for _, m := range members {
		if count[m.ID] < shards/5/2 || count[m.ID] > shards/5*2 || busy[m.ID] < hot/5-2 || busy[m.ID] > hot/5+2 {
			t.Errorf("%s got %d of %d shards and %d of the %d busy ones, want its part of both", m.ID, count[m.ID], shards, busy[m.ID], hot)
		}
	}
}

// A lower version is deployed like a higher one: every shard moves once, and no node gets more than its share.
func TestRollbackMovesShardsOnce(t *testing.T) {
	for n := 2; n <= 6; n++ {
		for _, with := range []allocation.Strategy{allocation.Balanced{}, allocation.LeastShard{}} {
			d := newDeployment(t, uint64(n), n, 10*n)
			d.with = with
			for range n {
				d.join("0")
				d.settle()
				d.leave(d.olds()[0])
				d.settle()
				for _, m := range d.members {
					if got := d.tab.Owned(m.ID); got != 10 {
						t.Fatalf("%s, %d nodes: %s owns %d shards, want 10", with.Name(), n, m.ID, got)
					}
				}
			}

			for i, row := range d.tab.Shards("t") {
				if got := row.Moves.In(1); got != 1 {
					t.Fatalf("%s, %d nodes: shard %d moved %d times, want once", with.Name(), n, i, got)
				}
			}
		}
	}
}

// forEachStrategy runs a test on a new deployment of version 1 with six nodes and 120 shards.
func forEachStrategy(t *testing.T, test func(d *deployment)) {
	for _, with := range []allocation.Strategy{allocation.Balanced{}, allocation.LeastShard{}, allocation.ConsistentHash{}, allocation.External{}} {
		t.Run(with.Name(), func(t *testing.T) {
			d := newDeployment(t, 1, 6, 120)
			d.with = with
			test(d)
		})
	}
}

// remove stops the oldest member with a version, and waits until its shards have new owners.
func (d *deployment) remove(version string, crash bool) {
	i := slices.IndexFunc(d.members, func(m member.Member) bool { return m.AppVersion == version })
	if crash {
		d.index++
		observe(d.t, &d.history, d.seed, d.tab.Drop(d.index, d.members[i].ID))
		d.members = slices.Delete(d.members, i, i+1)
		d.tab.Watch(d.members)
	} else {
		d.leave(i)
	}
	d.settle()
}

func (d *deployment) ownedBy(version string) (shards int) {
	for _, m := range d.members {
		if m.AppVersion == version {
			shards += d.tab.Owned(m.ID)
		}
	}
	return shards
}

func (d *deployment) checkShares() {
	d.t.Helper()
	limit := (2*120 + len(d.members) - 1) / len(d.members)
	for _, m := range d.members {
		if got := d.tab.Owned(m.ID); got > limit && d.tab.Update("t").Mixed {
			d.t.Fatalf("%s, one of %d members, owns %d shards, want at most %d", m.ID, len(d.members), got, limit)
		}
	}
}

func TestRollbackLimitsShare(t *testing.T) {
	for _, tt := range []struct {
		name              string
		updated           int
		startFirst, crash bool
	}{
		{"stopping first", 6, false, false},
		{"starting first", 6, true, false},
		{"by crashes", 6, false, true},
		{"halfway, stopping first", 3, false, false},
		{"halfway, starting first", 3, true, false},
		{"before the last node, by crashes", 5, false, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			forEachStrategy(t, func(d *deployment) {
				for range tt.updated {
					d.join("2")
					d.remove("1", false)
				}
				for range tt.updated {
					if tt.startFirst {
						d.join("1")
					}
					d.remove("2", tt.crash)
					d.checkShares()
					if !tt.startFirst {
						d.join("1")
					}
				}
			})
		})
	}
}

func TestBlueGreenRollback(t *testing.T) {
	forEachStrategy(t, func(d *deployment) {
		for range 6 {
			d.join("2")
		}
		d.settle()
		d.remove("1", true)
		d.join("1")
		d.settle()
		if got := d.ownedBy("1"); got != 0 {
			d.t.Fatalf("after the restart of a blue node, blue owns %d shards, want none", got)
		}
	})
	forEachStrategy(t, func(d *deployment) {
		for range 6 {
			d.join("2")
		}
		d.settle()
		for range 5 {
			d.remove("2", false)
		}
		d.checkShares()
	})
}

// The shards of a new node stay on the new version, whether it is higher or lower.
func TestNewNodeDepartsDuringUpdate(t *testing.T) {
	for _, version := range []string{"2", "0"} {
		for _, crash := range []bool{false, true} {
			forEachStrategy(t, func(d *deployment) {
				for range 3 {
					d.join(version)
					d.remove("1", false)
				}
				want := d.ownedBy(version)
				d.remove(version, crash)
				if got := d.ownedBy(version); got != want {
					d.t.Errorf("version %s, crash %v: the new nodes own %d shards, want %d", version, crash, got, want)
				}
			})
		}
	}
}

func TestOldNodeJoinsDuringUpdate(t *testing.T) {
	forEachStrategy(t, func(d *deployment) {
		d.join("2")
		d.join("1")
		d.remove("1", false)
		if got := d.ownedBy("2"); got != 20 {
			d.t.Errorf("the new node owns %d shards, want the 20 of the node that left", got)
		}
	})
}

// The restart of an old node does not send the shards of a new node to a version that may lack their methods and
// events. A second node with the old version indicates a rollback.
func TestNewNodeDepartsAfterOldNodeRestarts(t *testing.T) {
	for _, crash := range []bool{false, true} {
		forEachStrategy(t, func(d *deployment) {
			for range 4 {
				d.join("2")
			}
			d.remove("1", false)
			d.remove("1", true)
			d.join("1")
			want := d.ownedBy("2")
			d.remove("2", crash)
			if got := d.ownedBy("2"); got != want {
				d.t.Errorf("crash %v: the new nodes own %d shards, want %d", crash, got, want)
			}

			d.join("1")
			d.remove("2", crash)
			if got := d.ownedBy("2"); got >= want {
				d.t.Errorf("crash %v: the new nodes own %d shards in a rollback, want fewer than %d", crash, got, want)
			}
		})
	}
}
