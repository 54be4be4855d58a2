package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/wire"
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

		// A node of release 10 could become the leader, so it must agree with every member.
		for _, timeout := range []time.Duration{DefaultMoveTimeout, raised} {
			old := wire.JoinRequest{Settings: map[string]string{moveTimeoutSetting: timeout.String()}}
			if got := leader(nodes...).leading.Load().moveTimeoutRefusal(old); got == nil || !got.Final() {
				t.Errorf("release 10 with %v: got %v, want a final rejection", timeout, got)
			}
		}
	})
}

func TestMoveTimeoutIsFixedWithOldMember(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		lead := leader(nodes...)
		old := without(nodes, lead)[0]
		joiner := r.boot(addr(20), func(c *Config) { c.MoveTimeout = time.Minute })

		// The renewals of release 10 have no timeout.
		r.net.Hang(old.self)
		defer r.net.Resume(old.self)
		time.Sleep(100 * time.Millisecond)
		renewed := make(chan wire.LeaderReply, 1)
		lead.leading.Load().renew(wire.Renew{ID: old.self.ID, Generation: lead.generation.Load()}, func(reply wire.LeaderReply) { renewed <- reply })
		<-renewed

		const want = "move timeout is 1m0s here and 15s in the cluster"
		err := joiner.Join(r.within(10*time.Second), []string{lead.self.Addr})
		if refused, ok := errors.AsType[*RefusedError](err); !ok || !refused.Final() || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a final rejection with %q", err, want)
		}
	})
}
