package allocation_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding/allocation"
)

func node(id, version string, shards, total int) allocation.Node {
	return allocation.Node{ID: member.NodeID(id), Addr: id + ":25520", Version: version, Shards: shards, Total: total, Weight: float64(shards)}
}

func inZone(n allocation.Node, zone string) allocation.Node { n.Zone = zone; return n }

func pick(b *allocation.Board) member.NodeID {
	id, _ := allocation.Balanced{}.Pick(b, 0, 1)
	return id
}

func TestPickChoosesLightestNode(t *testing.T) {
	tests := []struct {
		name  string
		nodes []allocation.Node
		want  member.NodeID
	}{
		{"fewest shards of the type", []allocation.Node{node("a", "", 2, 2), node("b", "", 1, 90), node("c", "", 2, 2)}, "b"},
		{"then lowest total", []allocation.Node{node("a", "", 1, 7), node("b", "", 1, 9), node("c", "", 1, 6)}, "c"},
		{"then address", []allocation.Node{node("c", "", 1, 5), node("b", "", 1, 5), node("a", "", 1, 5)}, "a"},
		{"one node", []allocation.Node{node("a", "", 40, 40)}, "a"},
		{"the zone that holds less", []allocation.Node{inZone(node("a", "", 1, 1), "x"), inZone(node("b", "", 2, 2), "x"), inZone(node("c", "", 1, 1), "y")}, "c"},
		{"a node before its zone", []allocation.Node{inZone(node("a", "", 0, 0), "x"), inZone(node("b", "", 9, 9), "x"), inZone(node("c", "", 1, 1), "y")}, "a"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := pick(allocation.NewBoard(100, tt.nodes)); got != tt.want {
				t.Errorf("Pick() got %q, want %q", got, tt.want)
			}
		})
	}

	for _, s := range []allocation.Strategy{allocation.Balanced{}, allocation.LeastShard{}, allocation.ConsistentHash{}, allocation.External{}} {
		b := allocation.NewBoard(100, nil)
		if got, ok := s.Pick(b, 1, 1); ok {
			t.Errorf("%s: Pick() without nodes got %q, want none", s.Name(), got)
		}
		if got := s.Rebalance(b, allocation.Request{Limit: 5}); len(got) != 0 {
			t.Errorf("%s: Rebalance() without nodes got %v, want none", s.Name(), got)
		}
	}
}

func TestPickComparesAddressesByNumber(t *testing.T) {
	a := allocation.Node{ID: "a", Addr: "10.0.0.10:1"}
	b := allocation.Node{ID: "b", Addr: "10.0.0.9:1"}
	if got := pick(allocation.NewBoard(1, []allocation.Node{a, b})); got != "b" {
		t.Errorf("Pick() got %q, want b: 10.0.0.9 is lower than 10.0.0.10", got)
	}
}

func TestPickPrefersTheNewestVersion(t *testing.T) {
	// 30 shards on 3 nodes: a node of the newest version takes up to 20.
	b := allocation.NewBoard(30, []allocation.Node{node("a", "1.9.0", 5, 5), node("b", "1.10.0", 6, 6), node("c", "1.9.0", 5, 5)})
	if !b.Mixed() {
		t.Error("Mixed() got false, want true")
	}

	for i := range 14 {
		if got := pick(b); got != "b" {
			t.Fatalf("pick %d got %q, want b, which runs the newest version", i, got)
		}
		b.Give("b", 1)
	}

	if got := pick(b); got != "a" {
		t.Errorf("Pick() got %q, want a: b holds twice the average", got)
	}
	one := allocation.NewBoard(1, []allocation.Node{node("a", "1", 0, 0), node("b", "2", 0, 9), node("c", "1", 0, 0)})
	if got := pick(one); got != "b" {
		t.Errorf("Pick() of one shard got %q, want b", got)
	}
}

// shardsOf gives each node as many shards as the board says.
func shardsOf(nodes []allocation.Node, weigh func(i int) float64) []allocation.Shard {
	var out []allocation.Shard
	for _, n := range nodes {
		for range n.Shards {
			out = append(out, allocation.Shard{Number: len(out), Owner: n.ID, Weight: weigh(len(out))})
		}
	}
	return out
}

func plain(int) float64 { return 1 }

func TestBalancedMovesFromTheFullestToTheEmptiest(t *testing.T) {
	nodes := []allocation.Node{node("a", "", 5, 5), node("b", "", 5, 5), node("c", "", 0, 0)}
	b := allocation.NewBoard(10, nodes)
	got := allocation.Balanced{}.Rebalance(b, allocation.Request{Shards: shardsOf(nodes, plain), Limit: 100})
	from := map[member.NodeID]int{}
	for _, m := range got {
		from[m.From]++
		if m.To != "c" {
			t.Errorf("move got %v, want it to c", m)
		}
	}

	if len(got) != 3 || from["a"]+from["b"] != 3 || b.Spread() > 1 {
		t.Errorf("moves got %v and a spread of %d, want three from a and b", got, b.Spread())
	}
	for _, limit := range []int{-1, 0, 1, 2} {
		b := allocation.NewBoard(10, nodes)
		if got := (allocation.Balanced{}).Rebalance(b, allocation.Request{Shards: shardsOf(nodes, plain), Limit: limit}); len(got) != max(0, limit) {
			t.Errorf("limit %d: got %v", limit, got)
		}
	}
}

// Placing shards and evening out, with zones of any size, ends with nodes that
// differ by at most one, and zones that hold at most a shard above their share.
func TestZonesHoldNoMoreThanTheirShare(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 7))
		var nodes []allocation.Node
		for i := range 2 + rng.IntN(9) {
			n := inZone(node(fmt.Sprintf("n%d", i), "", 0, 0), string(rune('x'+rng.IntN(3))))
			nodes = append(nodes, n)
		}

		shards := rng.IntN(60)
		placed := allocation.NewBoard(shards, nodes)
		for range shards {
			placed.Give(pick(placed), 1)
		}
		if placed.Spread() > 1 {
			t.Fatalf("seed %d: nodes differ by %d after placing", seed, placed.Spread())
		}

		// From anywhere, evening out ends, and as well.
		total := 0
		for i := range nodes {
			nodes[i].Shards = rng.IntN(12)
			nodes[i].Weight = float64(nodes[i].Shards)
			total += nodes[i].Shards
		}

		list := shardsOf(nodes, plain)
		moved := map[int]bool{}
		for round := 0; ; round++ {
			b := allocation.NewBoard(total, nodes)
			moves := allocation.Balanced{}.Rebalance(b, allocation.Request{Shards: list, Limit: 1 + rng.IntN(5)})
			if len(moves) == 0 {
				break
			}
			if round > 3*total {
				t.Fatalf("seed %d: no end: %v", seed, nodes)
			}

			for _, m := range moves {
				if moved[m.Shard] {
					list[m.Shard].Moves++
				}
				moved[m.Shard] = true
				list[m.Shard].Owner = m.To
				for i := range nodes {
					switch nodes[i].ID {
					case m.From:
						nodes[i].Shards--
						nodes[i].Weight--
					case m.To:
						nodes[i].Shards++
						nodes[i].Weight++
					}
				}
			}
		}
		checkZones(t, seed, nodes, total)
	}
}

func checkZones(t *testing.T, seed uint64, nodes []allocation.Node, total int) {
	t.Helper()
	lo, hi := math.MaxInt, 0
	held, size := map[string]int{}, map[string]int{}
	for _, n := range nodes {
		lo, hi = min(lo, n.Shards), max(hi, n.Shards)
		held[n.Zone] += n.Shards
		size[n.Zone]++
	}

	if hi-lo > 1 {
		t.Fatalf("seed %d: nodes differ by %d: %v", seed, hi-lo, nodes)
	}
	for z, n := range held {
		if share := float64(total*size[z]) / float64(len(nodes)); float64(n) >= share+1 {
			t.Fatalf("seed %d: zone %s holds %d, its share is %.2f: %v", seed, z, n, share, nodes)
		}
	}
}

// Loads are evened out, noise is left alone, and nothing swings to and fro.
func TestLoadIsEvenedOutAndNoiseIsNot(t *testing.T) {
	slowtest.Skip(t)
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 9))
		var nodes []allocation.Node
		for i := range 4 {
			nodes = append(nodes, node(fmt.Sprintf("n%d", i), "", 50, 50))
		}

		loads := make([]float64, 200)
		for i := range loads {
			loads[i] = rng.ExpFloat64()
			if rng.IntN(20) == 0 {
				loads[i] *= 10
			}
		}

		list := shardsOf(nodes, plain)
		round := func(noise float64) int {
			mean := 0.0
			measured := slices.Clone(loads)
			for i := range measured {
				measured[i] *= 1 + noise*(2*rng.Float64()-1)
				mean += measured[i] / float64(len(measured))
			}

			for i := range nodes {
				nodes[i].Shards, nodes[i].Weight = 0, 0
			}
			for i := range list {
				list[i].Weight = 1 + measured[i]/mean
				n := &nodes[list[i].Owner[1]-'0']
				n.Shards++
				n.Weight += list[i].Weight
			}

			b := allocation.NewBoard(len(list), nodes)
			b.Weigh(2, 0.5)
			moves := allocation.Balanced{}.Rebalance(b, allocation.Request{Shards: list, Limit: 10})
			for _, m := range moves {
				list[m.Shard].Owner = m.To
			}
			return len(moves)
		}
		rounds := 0
		for round(0) > 0 {
			rounds++
			if rounds > 50 {
				t.Fatalf("seed %d: no end", seed)
			}
		}

		heavy, light := 0.0, math.Inf(1)
		for _, n := range nodes {
			heavy, light = max(heavy, n.Weight), min(light, n.Weight)
		}
		if heavy-light > 0.25*0.5*100+2+0.001 {
			t.Errorf("seed %d: weights got %v", seed, nodes)
		}

		swings := 0
		for range 30 {
			swings += round(0.1)
		}
		if swings > 20 {
			t.Errorf("seed %d: got %d moves in 30 rounds of noise, want few", seed, swings)
		}
	}
}

func TestHotShardIsIsolated(t *testing.T) {
	nodes := []allocation.Node{node("a", "", 10, 10), node("b", "", 10, 10), node("c", "", 10, 10)}
	list := shardsOf(nodes, func(i int) float64 {
		if i == 0 {
			return 31
		}
		return 1
	})
	nodes[0].Weight = 40
	b := allocation.NewBoard(30, nodes)
	b.Weigh(2, 0.5)
	moves := allocation.Balanced{}.Rebalance(b, allocation.Request{Shards: list, Limit: 100, Eager: true})
	for _, m := range moves {
		if m.From != "a" || m.Shard == 0 {
			t.Errorf("move got %v, want all from a, and never the hot shard", m)
		}
	}

	if len(moves) < 8 {
		t.Errorf("got %d moves, want nearly all others to go", len(moves))
	}
	for i := range list {
		list[i].Young = true
	}

	b = allocation.NewBoard(30, nodes)
	b.Weigh(2, 0.5)
	if got := (allocation.Balanced{}).Rebalance(b, allocation.Request{Shards: list, Limit: 100}); len(got) != 0 {
		t.Errorf("shards that have just come moved on: %v", got)
	}
}

func TestAllocationIgnoresNodeOrder(t *testing.T) {
	const seed = 21
	rng := rand.New(rand.NewPCG(seed, 0))
	strategies := []allocation.Strategy{allocation.Balanced{}, allocation.LeastShard{}, allocation.LeastShard{Threshold: 1}, allocation.ConsistentHash{}}
	for range 200 {
		nodes := make([]allocation.Node, 1+rng.IntN(8))
		for i := range nodes {
			nodes[i] = node(fmt.Sprintf("n%d", i), fmt.Sprint(rng.IntN(2)), rng.IntN(4), rng.IntN(5))
			nodes[i].Zone = fmt.Sprint(rng.IntN(2))
		}
		list := shardsOf(nodes, plain)
		for _, s := range strategies {
			want := answers(s, nodes, list)
			mixed := slices.Clone(nodes)
			rng.Shuffle(len(mixed), func(i, j int) { mixed[i], mixed[j] = mixed[j], mixed[i] })
			if got := answers(s, mixed, list); got != want {
				t.Fatalf("seed %d: %s got %s, want %s", seed, s.Name(), got, want)
			}
		}
	}
}

func answers(s allocation.Strategy, nodes []allocation.Node, list []allocation.Shard) string {
	b := allocation.NewBoard(30, nodes)
	var out []member.NodeID
	for i := range 30 {
		id, _ := s.Pick(b, i, 1)
		b.Give(id, 1)
		out = append(out, id)
	}
	return fmt.Sprint(out, s.Rebalance(allocation.NewBoard(30, nodes), allocation.Request{Shards: list, Limit: 20}))
}

func TestStrategiesReportEveryProblemAtOnce(t *testing.T) {
	tests := []struct {
		s    allocation.Strategy
		want []string
	}{
		{allocation.Balanced{Tolerance: -1}, []string{"Tolerance"}},
		{allocation.LeastShard{AbsoluteLimit: -1, RelativeLimit: 2, Threshold: -1, MaxSimultaneous: -1}, []string{"AbsoluteLimit", "RelativeLimit", "Threshold", "MaxSimultaneous"}},
		{allocation.LeastShard{Threshold: 1, AbsoluteLimit: 5}, []string{"older algorithm"}},
		{allocation.ConsistentHash{VirtualNodes: -1, Limit: -1}, []string{"VirtualNodes", "Limit"}},
	}
	for _, tt := range tests {
		err := fmt.Sprint(tt.s.Validate())
		for _, want := range tt.want {
			if !strings.Contains(err, want) {
				t.Errorf("%+v: got %s, want it to name %s", tt.s, err, want)
			}
		}
	}

	for s, want := range map[allocation.Strategy]string{
		allocation.Balanced{}:               "balanced tolerance=0.25",
		allocation.LeastShard{}:             "least-shard absolute-limit=100 relative-limit=0.1",
		allocation.LeastShard{Threshold: 2}: "least-shard max-simultaneous=3 threshold=2",
		allocation.ConsistentHash{}:         "consistent-hash limit=0 virtual-nodes=10",
		allocation.External{}:               "external",
	} {
		if err := s.Validate(); err != nil {
			t.Errorf("%+v: %v", s, err)
		}
		if got := allocation.Describe(s); got != want {
			t.Errorf("Describe got %q, want %q", got, want)
		}
	}
}
