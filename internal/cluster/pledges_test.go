package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol"
)

// With slowLatency, a round trip takes longer than a short pledge lasts.
const slowLatency = 150 * time.Millisecond

// startCalls imitates steady calls for d, and returns how long they have waited for pledges.
func (n *node) startCalls(d time.Duration) (waited time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		turn := time.Now()
		n.AwaitPledge()
		waited += time.Since(turn)
	}
	return waited
}

// withLongPledge runs a test after slow round trips have earned a follower long pledges.
func withLongPledge(t *testing.T, test func(t *testing.T, r *rig, slow *node, others []*node)) {
	t.Helper()
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		slow := without(nodes, leader(nodes...))[0]
		r.net.Latency(slowLatency)
		slow.startCalls(2 * time.Second)

		if waited := slow.startCalls(2 * time.Second); waited > 0 {
			t.Fatalf("steady calls have waited for %v", waited)
		}
		r.net.Latency(0)
		slow.startCalls(3 * slowLatency) // no message is in transit afterwards
		test(t, r, slow, without(nodes, slow))
	})
}

func TestLongPledgeDelaysFailover(t *testing.T) {
	withLongPledge(t, func(t *testing.T, r *rig, slow *node, others []*node) {
		end := slow.pledges.endTime()
		if left := time.Until(end); left < 3*protocol.ShortPledge {
			t.Fatalf("the pledge ends after %v, want a long one", left)
		}

		slow.kill()
		r.await(time.Until(end)+protocol.ShortPledge*2, "its shards move", func() bool { return served(others...) })
		if left := time.Until(end); left > 0 {
			t.Errorf("the shards have moved %v before the end of the pledge", left)
		}
	})
}

func TestPledgesBecomeShortAgain(t *testing.T) {
	withLongPledge(t, func(_ *testing.T, r *rig, slow *node, others []*node) {
		slow.startCalls(4 * time.Second)
		slow.kill()
		r.await(200*time.Millisecond, "its shards move", func() bool { return served(others...) })
	})
}

func TestCrashOfGuarantorShortensPledge(t *testing.T) {
	withLongPledge(t, func(t *testing.T, _ *rig, slow *node, others []*node) {
		for _, n := range others {
			n.kill()
		}
		time.Sleep(protocol.ShortPledge / 2)

		if left := time.Until(slow.pledges.endTime()); left > protocol.ShortPledge {
			t.Errorf("the pledge ends after %v, want at most %v", left, protocol.ShortPledge)
		}
	})
}

// The member that has given a pledge disappears while a firewall isolates the node that holds it.
func TestPledgeOutlivesItsMember(t *testing.T) {
	for name, disappear := range map[string]func(*rig, *node){
		"leaves": func(r *rig, n *node) {
			ctx := r.within(testTimeout)
			go func() { _, _ = n.depart(ctx) }() // the test may end first
		},
		"is replaced": func(r *rig, n *node) { n.kill(); r.boot(n.self.Addr) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				nodes := r.form(5)
				holder := without(nodes, leader(nodes...))[2]
				others := without(nodes, holder)
				r.net.Latency(slowLatency)
				holder.startCalls(4 * time.Second)
				r.net.Latency(0)
				holder.startCalls(3 * slowLatency)

				holder.pledges.mu.Lock()
				guarantor := others[slices.IndexFunc(others, func(n *node) bool { return n.self.ID == holder.pledges.guarantor })]
				holder.pledges.mu.Unlock()
				for _, n := range others {
					r.net.Refuse(holder.self, n.self)
					r.net.Refuse(n.self, holder.self)
				}
				end := holder.pledges.endTime()
				disappear(r, guarantor)

				others = without(others, guarantor)
				r.await(testTimeout, "it is down", func() bool { return !protocol.Knows(others[0].View().Members, holder.self.ID) })
				if left := time.Until(end); left > 0 {
					t.Errorf("the node is down %v before the end of its pledge", left)
				}
			})
		})
	}
}
