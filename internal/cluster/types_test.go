package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/wire"
	"github.com/holdfast-go/holdfast/sharding/allocation"
)

// withTypes sets a node's entity types, by name and number of shards.
func withTypes(types map[string]int) func(*Config) { return func(c *Config) { c.Types = types } }

// joinRefusal starts a node that must not be accepted, and returns the refusal.
func (r *rig) joinRefusal(at string, through *node, change func(*Config)) *RefusedError {
	r.t.Helper()
	n := r.boot(at, change)
	err := n.Join(r.within(30*time.Second), []string{through.self.Addr})
	var refused *RefusedError
	if err != nil && !errors.As(err, &refused) { // the leader was changing, so try again as bootstrap does
		time.Sleep(time.Second)
		err = n.Join(r.within(30*time.Second), []string{through.self.Addr})
	}
	if !errors.As(err, &refused) {
		r.t.Fatalf("%s: join: got %v, want a refusal", n.self, err)
	}
	n.stop()
	return refused
}

// runsOn reports whether all shards of a type run on the given nodes, at least one on each,
// according to the table of viewer.
func runsOn(typ string, viewer *node, on ...*node) bool {
	rows, _ := viewer.Shards(typ)
	counts := map[member.NodeID]int{}
	for _, row := range rows {
		if row.State != placement.Running {
			return false
		}
		counts[row.Owner]++
	}
	for _, n := range on {
		if counts[n.self.ID] == 0 {
			return false
		}
	}
	return len(rows) > 0 && len(counts) == len(on)
}

func TestEntityTypesFollowTheirHosts(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		old := r.form(2)
		two := map[string]int{"account": testShards, "order": 6}
		canary := r.join(addr(3), old[0], func(c *Config) {
			c.Types = two
			c.Allocation = map[string]allocation.Strategy{"order": allocation.LeastShard{}}
		})
		r.await(testTimeout, "the new type is with its only host", func() bool {
			return runsOn("order", old[0], canary) && runsOn("account", old[0], old[0], old[1], canary)
		})
		for _, tp := range old[0].Placement().Types {
			if tp.Type == "order" && tp.Strategy != "least-shard" {
				t.Errorf("a leader without the type places it by %q, want least-shard, as its host says", tp.Strategy)
			}
		}

		if why := old[1].orderRefusal(Order{Kind: MoveShard, Shard: placement.Key{Type: "order", Shard: 1}, Node: old[0].self.ID}); !strings.Contains(why, `does not host entity type "order"`) {
			t.Errorf("an order to move a shard to a node without the type got %q", why)
		}
		// The canary is rolled back. It does not wait for another host of its type.
		began := time.Now()
		if r.leave(canary) {
			t.Error("the last host of a type: got that its shards went elsewhere")
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the last host of a type took %v to leave", took)
		}

		r.await(testTimeout, "the type is forgotten", func() bool { _, has := old[0].Shards("order"); return !has && served(old...) })
		// The type is added again, with another number of shards, and then by all
		// nodes.
		three := map[string]int{"account": testShards, "order": 9}
		var fresh []*node
		for i := range 2 {
			fresh = append(fresh, r.join(addr(4+i), old[0], withTypes(three)))
		}

		r.await(testTimeout, "the type has come again", func() bool { return runsOn("order", old[0], fresh...) })
		if refused := r.joinRefusal(addr(9), old[0], withTypes(two)); !refused.Permanent || !strings.Contains(refused.Reason, "shards of order is 6 here and 9 in the cluster") {
			t.Errorf("another number of shards: got %+v", refused)
		}
		for _, n := range old {
			if !r.leave(n) {
				t.Errorf("%s: got that no node took its shards", n.self)
			}
		}
		r.await(testTimeout, "the new release serves alone", func() bool { return served(fresh...) && runsOn("order", fresh[0], fresh...) })
		r.owners.check(fresh...)
	})
}

func TestCallerHostsNoShards(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.change = func(c *Config) { c.Calls = []string{"account"} }
		front := r.boot(addr(1))
		front.mustForm()
		time.Sleep(time.Second)
		if rows, ok := front.Shards("account"); !ok || rows[0].State != placement.Unassigned {
			t.Errorf("a type that is only called: got %v, %v, want it without owners", rows, ok)
		}
		e, err := front.Explain(placement.Key{Type: "account"})
		if err != nil || !strings.Contains(e.Next, "of which 0 host the type") {
			t.Errorf("explain: got %q, %v, want that no node hosts the type", e.Next, err)
		}
		r.change = nil
		back := r.join(addr(2), front)
		r.await(testTimeout, "its host has the type", func() bool { return runsOn("account", front, back) })
	})
}

// A node that cannot report its types is rejected, but one that has no types may join.
func TestJoinWithoutTypes(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		first := r.form(1)[0]
		if refused := first.leading.Load().settingsRefusal(wire.JoinRequest{Settings: first.settings()}); refused == nil || !refused.Permanent {
			t.Errorf("got %+v, want a permanent rejection", refused)
		}
		r.join(addr(2), first, withTypes(nil))
	})
}

func TestShardCountChangesWhenLastOldMemberLeaves(t *testing.T) {
	for _, tt := range []struct {
		name     string
		from, to int
	}{{"more", 2, 5}, {"fewer", 5, 2}} {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				r.drain = 100 * time.Millisecond
				n := tt.from
				r.change = func(c *Config) {
					c.Types = map[string]int{"account": testShards, "poller": n}
					c.Resizes = []string{"poller"}
				}
				old := r.form(2)
				n = tt.to
				fresh := []*node{r.join(addr(3), old[0]), r.join(addr(4), old[0])}
				r.await(testTimeout, "the cluster is at rest", func() bool { return served(append(fresh, old...)...) })
				time.Sleep(5 * time.Second)
				if rows, _ := fresh[0].Shards("poller"); len(rows) != tt.from {
					t.Errorf("while old members stay: got %d shards, want %d", len(rows), tt.from)
				}

				for _, o := range old {
					r.leave(o)
				}
				r.await(testTimeout, "the new number runs", func() bool {
					rows, _ := fresh[0].Shards("poller")
					return len(rows) == tt.to && runsOn("poller", fresh[0], fresh...)
				})
				r.owners.check(fresh...)
			})
		})
	}
}
