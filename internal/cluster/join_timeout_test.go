package cluster

import (
	"testing"
	"time"
)

// A member with a longer move timeout can join, and gets all of that time, also from a leader with a shorter one.
func TestLeaderUsesLongestMoveTimeout(t *testing.T) {
	const raised = 2 * DefaultMoveTimeout
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(2)
		owner := r.boot(addr(20), func(c *Config) { c.MoveTimeout = raised })
		if err := owner.Join(r.within(10*time.Second), []string{nodes[0].self.Addr}); err != nil {
			t.Fatal(err)
		}
		r.awaitBalanced(nodes[0], nodes[1], owner)

		key, to, began := owner.ownShard(), nodes[0], time.Now()
		r.owners.ignoreReleases(owner.self.ID)
		to.order(Order{Kind: MoveShard, Node: to.self.ID, Shard: key})
		r.await(2*raised, "the shard has a new owner", func() bool { return to.row(key.Shard).Owner == to.self.ID })
		if took := time.Since(began); took < raised {
			t.Errorf("the owner lost its shard after %v, want at least %v", took, raised)
		}
	})
}
