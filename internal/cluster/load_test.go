package cluster

import (
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/wire"
)

func TestLoadDecaysAndRestartsWithAssignment(t *testing.T) {
	key := shard(1)
	now := time.Unix(1000, 0)
	m := meter{last: now}
	calls := uint64(0)
	step := func(rate, epoch uint64) *placement.LoadReport {
		now = now.Add(loadEvery)
		calls += rate * uint64(loadEvery/time.Second)
		m.sample(now, sortedCounts(map[placement.Key]Counted{key: {Calls: calls, Entities: 200, Epoch: epoch}}))
		return m.report("n")
	}
	for range 2 {
		if r := step(10, 1); r != nil {
			t.Fatalf("a shard that has just come got %+v, want nothing yet", r)
		}
	}

	r := step(10, 1)
	if r == nil || len(r.Shards) != 1 || r.Shards[0].Load < 11.99 || r.Shards[0].Load > 12.01 {
		t.Fatalf("10 calls per second and 200 entities got %+v, want 12", r)
	}
	for range 12 {
		r = step(0, 1)
	}
	if got := r.Shards[0].Load; got < 2 || got > 7 {
		t.Errorf("a minute after the last call got %v, want it to have faded to about a third", got)
	}

	calls = 0
	if r := step(5, 2); r != nil {
		t.Errorf("another assignment got %+v, want nothing yet", r)
	}
	many := map[placement.Key]Counted{}
	for i := range wire.MaxLoads + 88 {
		many[placement.Key{Type: "t", Shard: i}] = Counted{Entities: 100 * (1 + i), Epoch: 1}
	}

	for range 3 {
		now = now.Add(loadEvery)
		m.sample(now, sortedCounts(many))
	}
	if r := m.report("n"); len(r.Shards) != wire.MaxLoads || r.Rest["t"] < 44 || r.Rest["t"] > 45 {
		t.Errorf("got %d shards and %v for the rest, want %d and the average of the 88 lightest", len(r.Shards), r.Rest, wire.MaxLoads)
	}
}

// Idle shards count toward the averages, and a shard keeps its history while its neighbors come and go.
func TestLoadWithIdleShards(t *testing.T) {
	counts := map[placement.Key]Counted{}
	for i := range 1000 {
		counts[placement.Key{Type: "a", Shard: i}], counts[placement.Key{Type: "b", Shard: i}] = Counted{}, Counted{}
	}
	var m meter
	step := func() *placement.LoadReport {
		m.sample(m.last.Add(loadEvery), sortedCounts(counts))
		return m.report("n")
	}
	step()
	step()
	if r := step(); len(r.Shards) != wire.MaxLoads || len(r.Rest) != 2 {
		t.Fatalf("got %d shards and the averages %v, want %d and both types", len(r.Shards), r.Rest, wire.MaxLoads)
	}

	delete(counts, placement.Key{Type: "a", Shard: 7})
	counts[placement.Key{Type: "a", Shard: 1000}] = Counted{Entities: 1e6} // too new to be reported
	for i := range wire.MaxLoads + 100 {
		counts[placement.Key{Type: "b", Shard: i}] = Counted{Entities: loadEntities}
	}

	keep := math.Exp(-loadEvery.Seconds() / loadMean.Seconds())
	load := 1 / (1 + keep + keep*keep)
	rest := 100 * load / (1000 - wire.MaxLoads)
	if r := step(); math.Abs(r.Shards[0].Load-load) > 1e-9 || math.Abs(r.Rest["b"]-rest) > 1e-9 || r.Rest["a"] != 0 {
		t.Errorf("got the highest load %v and the averages %v, want %v, and %v for b", r.Shards[0].Load, r.Rest, load, rest)
	}
}

func TestMeterAllocatesNothingForIdleShards(t *testing.T) {
	allocations := func(shards int) float64 {
		var m meter
		measure := func() {
			m.sample(m.last.Add(loadEvery), func(yield func(placement.Key, Counted) bool) {
				for i := range shards {
					yield(shard(i), Counted{Epoch: 1})
				}
			})
			m.report("n")
		}
		measure()
		measure()
		return testing.AllocsPerRun(10, measure)
	}
	if few, many := allocations(1000), allocations(30_000); many > few+2 {
		t.Errorf("got %v allocations for 30,000 shards, want %v as for 1,000", many, few)
	}
}

// Hot shards are spread over the members by measured load, and then stay with their owners.
func TestHotShardsAreSpreadByMeasuredLoad(t *testing.T) {
	slowtest.Long(t)
	inBubble(t, func(t *testing.T, r *rig) {
		var mu sync.Mutex // guards the counts
		var nodes []*node
		var hot []int
		const shards = 5 * testShards
		calls := make([]uint64, shards) // total calls of each shard
		counted := time.Now()
		r.change = func(c *Config) {
			id := c.Self.ID
			c.Types = map[string]int{"account": shards}
			c.SortedLoads = func() iter.Seq2[placement.Key, Counted] {
				mu.Lock() // one at a time
				defer mu.Unlock()
				d := uint64(time.Since(counted) / time.Second)
				counted = counted.Add(time.Duration(d) * time.Second)
				for i := range calls {
					calls[i] += d
					if slices.Contains(hot, i) {
						calls[i] += 199 * d
					}
				}

				out := map[placement.Key]Counted{}
				for _, n := range nodes {
					rows, _ := n.Shards("account")
					for i, row := range rows {
						if n.self.ID == id && row.Owner == id {
							out[shard(i)] = Counted{Calls: calls[i], Epoch: row.Epoch}
						}
					}
				}
				return sortedCounts(out)
			}
		}
		formed := r.form(3)
		mu.Lock()
		nodes = formed
		mu.Unlock()

		time.Sleep(3 * time.Minute) // longer than moveCooldown
		busy := nodes[0].row(0).Owner
		mu.Lock()
		for i := range shards {
			if nodes[0].row(i).Owner == busy && len(hot) < 3 {
				hot = append(hot, i)
			}
		}
		mu.Unlock()

		r.await(testTimeout, "the three hot shards have owners of their own", func() bool {
			owners := map[member.NodeID]bool{}
			for _, i := range hot {
				owners[nodes[0].row(i).Owner] = true
			}
			return len(owners) == 3 && served(nodes...)
		})
		moves := func() (n uint32) {
			for i := range shards {
				n += nodes[0].row(i).Moves.Total
			}
			return n
		}
		time.Sleep(6 * time.Minute) // until the averages have caught up
		before := moves()
		time.Sleep(5 * time.Minute)
		if got := moves(); got != before {
			t.Errorf("%d shards moved on while the load stayed the same", got-before)
		}

		lead := leader(nodes...)
		for _, n := range lead.Placement().Nodes {
			if n.Load < 100 {
				t.Errorf("load of %s got %v, want one hot shard's", n.Node, n.Load)
			}
		}
	})
}

// Members without the role of a type own none of its shards. In all other ways they are full
// members.
func TestOnlyMembersWithRoleOwnShards(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.change = func(c *Config) {
			c.Roles = map[string]string{"account": "bank"}
			if r.seq != 2 {
				c.Self.Roles = []string{"bank"}
			}
		}
		a := r.form(1)[0]
		web := r.join(addr(2), a)
		b := r.join(addr(3), a)
		r.await(testTimeout, "the two banks have everything", func() bool {
			return served(a, web, b) && a.owns() == testShards/2 && b.owns() == testShards/2 && web.owns() == 0
		})
		if why := web.orderRefusal(Order{Kind: MoveShard, Node: web.self.ID, Shard: shard(1)}); !strings.Contains(why, `role "bank"`) {
			t.Errorf("got %q, want that it lacks the role", why)
		}
	})
}

// sortedCounts yields counts in the order that a meter needs.
func sortedCounts(counts map[placement.Key]Counted) iter.Seq2[placement.Key, Counted] {
	keys := slices.SortedFunc(maps.Keys(counts), placement.CompareKeys)
	return func(yield func(placement.Key, Counted) bool) {
		for _, k := range keys {
			if !yield(k, counts[k]) {
				return
			}
		}
	}
}
