package cluster

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol"
)

// The answer to a renewal may arrive after this node has changed to another generation. The leader
// of that one has not confirmed it.
func TestLateRenewalOfOldGenerationIsIgnored(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		n := r.boot(addr(1))
		n.replica.SetLeader(member.Node{ID: "b"}, 1)
		begin := func(g uint64) *generationSession {
			s := n.session.begin(n.Cluster, &instance{generation: g, genState: &protocol.Generation{Number: g}})
			s.step(protocol.Tick{}) // it asks for a renewal
			return s
		}
		confirmed := protocol.Answered{Ref: 1, Reply: protocol.Reply{OK: true}}
		old := begin(1)
		old.step(confirmed)
		if !n.SessionValid() {
			t.Fatal("a confirmed renewal gives no session")
		}

		next := begin(2)
		old.step(confirmed)
		if n.SessionValid() {
			t.Error("the session of generation 1 counts in generation 2")
		}

		next.step(confirmed)
		time.Sleep(n.cfg.Timing.SessionTTL - 1)
		if !n.SessionValid() {
			t.Error("the session is over too early")
		}

		time.Sleep(time.Nanosecond)
		if n.SessionValid() {
			t.Error("the session is valid for longer than its TTL")
		}
	})
}
