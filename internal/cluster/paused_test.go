package cluster

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// leaveWhilePaused forms a cluster of old nodes, lets three more join, a while apart, and pauses these
// three while all old nodes leave. It returns the three when they run again.
func (r *rig) leaveWhilePaused(old int, apart, paused time.Duration) []*node {
	r.t.Helper()
	nodes := r.form(old)
	var fresh []*node
	var frozen atomic.Bool
	r.change = func(c *Config) { // a frozen node does not read the store, and its clocks stand still
		c.Arbiter, c.Timing.LostAfter = unavailableArbiter{r.arbiter, &frozen}, time.Minute
	}
	for i := range 3 {
		fresh = append(fresh, r.join(addr(old+1+i), nodes[0]))
		time.Sleep(apart)
	}

	r.awaitBalanced(append(fresh, nodes...)...)
	frozen.Store(true)
	for _, n := range fresh {
		r.net.Hang(n.self)
	}

	for _, n := range nodes {
		go func() {
			if _, err := n.depart(r.within(testTimeout)); err != nil && n.Err() != nil {
				n.stop() // a process exits when its membership has ended
			}
		}()
	}

	time.Sleep(paused)
	frozen.Store(false)
	for _, n := range fresh {
		r.net.Resume(n.self)
	}
	return fresh
}

// checkMembers checks that the membership of no node has ended.
func (r *rig) checkMembers(nodes ...*node) {
	r.t.Helper()
	for _, n := range nodes {
		if err := n.Err(); err != nil {
			r.t.Errorf("%s has to start again: %v", n.self, err)
		}
	}
}

func TestLeavingLeaderDoesNotDownPausedMembers(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(_ *testing.T, r *rig) {
		fresh := r.leaveWhilePaused(3, 0, 20*time.Second) // longer than it takes to survive without them and to down them
		r.await(testTimeout, "the heirs serve all shards", func() bool { return served(fresh...) })
		r.checkMembers(fresh...)
	})
}

// The paused nodes do not vote yet, so the leader keeps its quorum. It last heard them at different
// times.
func TestLeavingLeaderDoesNotDownPausedNonVoters(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(_ *testing.T, r *rig) {
		fresh := r.leaveWhilePaused(5, 130*time.Millisecond, 14*time.Second) // longer than it takes to down them
		time.Sleep(5 * time.Second)
		r.checkMembers(fresh...)
	})
}
