package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol"
)

// endedNodes returns the nodes whose membership has ended.
func endedNodes(nodes ...*node) []*node {
	var out []*node
	for _, n := range nodes {
		select {
		case <-n.membershipOver:
			out = append(out, n)
		default:
		}
	}
	return out
}

// watchOwners lets virtual time pass and checks that no shard has two owners.
func (r *rig) watchOwners(d time.Duration, nodes ...*node) {
	r.t.Helper()
	for start := time.Now(); time.Since(start) < d; {
		r.owners.check(nodes...)
		time.Sleep(5 * time.Millisecond)
	}
}

// checkStayUp checks that no node is downed in the next 20 s and that all serve.
func (r *rig) checkStayUp(nodes ...*node) {
	r.t.Helper()
	r.watchOwners(20*time.Second, nodes...)
	r.await(testTimeout, "all shards are served", func() bool { return served(nodes...) })
	if got := endedNodes(nodes...); len(got) != 0 {
		r.t.Errorf("got %d nodes downed, want none", len(got))
	}
}

func TestBrokenLinkDownsYoungerMember(t *testing.T) {
	slowtest.Skip(t)
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprintf("%d nodes", size), func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				nodes := r.form(size)
				others := without(nodes, leader(nodes...))
				elder, younger := others[0], others[1]
				r.net.Cut(elder.self, younger.self)
				start := time.Now()
				took := r.await(testTimeout, "one of the two is downed", func() bool {
					r.owners.check(nodes...)
					return len(endedNodes(nodes...)) > 0
				})
				if least := elder.cfg.Timing.StableAfter + protocol.UnreachableAfter; took < least {
					t.Errorf("got downed after %v, want at least %v", took, least)
				}

				rest := without(nodes, younger)
				r.await(testTimeout, "the others serve all shards", func() bool { r.owners.check(nodes...); return served(rest...) })
				t.Logf("%d nodes: the pair was resolved and all shards are served after %v", size, time.Since(start))
				r.watchOwners(30*time.Second, nodes...)
				if got := endedNodes(nodes...); !slices.Equal(got, []*node{younger}) {
					t.Errorf("got %d nodes downed, want only the younger of the pair", len(got))
				}
				r.awaitBalanced(rest...)
			})
		})
	}
}

func TestMemberUnreachableFromLeaderIsDowned(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(4)
		lead := leader(nodes...)
		victim := nodes[3] // it does not vote
		lead.unreachableNodes.Store(victim.self.ID, true)
		r.await(testTimeout, "the member is downed", func() bool {
			r.owners.check(nodes...)
			return len(endedNodes(nodes...)) > 0
		})
		r.watchOwners(20*time.Second, nodes...)
		if got := endedNodes(nodes...); !slices.Equal(got, []*node{victim}) {
			t.Errorf("got %d nodes downed, want only the one that the leader cannot reach", len(got))
		}
		r.await(testTimeout, "the others serve all shards", func() bool { return served(without(nodes, victim)...) })
	})
}

func TestFlappingLinkDownsNoMember(t *testing.T) {
	slowtest.Long(t)
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(5)
		others := without(nodes, leader(nodes...))
		for range 12 {
			r.net.Cut(others[0].self, others[1].self)
			r.await(testTimeout, "the pair is noticed", func() bool {
				return len(others[0].Unreachable())+len(others[1].Unreachable()) > 0
			})
			r.watchOwners(nodes[0].cfg.Timing.StableAfter*3/4, nodes...)
			r.net.Heal()
			r.await(testTimeout, "the pair talks again", func() bool {
				return len(others[0].Unreachable())+len(others[1].Unreachable()) == 0
			})
		}
		r.checkStayUp(nodes...)
	})
}

func TestLinkRestoredBeforeDowningKeepsMember(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		lead := leader(nodes...)
		others := without(nodes, lead)
		r.net.Cut(others[0].self, others[1].self)
		ending := func() bool {
			l := lead.leading.Load()
			revoked := false
			l.read(func(*protocol.Facts) { revoked = !l.machine.Book().MayConfirm(others[1].self.ID) })
			return revoked
		}
		r.await(testTimeout, "the session of the younger is to end", ending)
		r.net.Heal()
		r.await(testTimeout, "it is spared", func() bool { r.owners.check(nodes...); return !ending() })
		r.checkStayUp(nodes...)
	})
}

func TestSlowNetworkDownsNoMember(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(5)
		r.slow(100*time.Millisecond, nodes...)
		for range 120 {
			r.watchOwners(500*time.Millisecond, nodes...)
			for _, n := range nodes {
				if got := n.Unreachable(); len(got) != 0 {
					t.Fatalf("%s: got %v not reachable, want none", n.self, got)
				}
			}
		}
		r.checkStayUp(nodes...)
	})
}
