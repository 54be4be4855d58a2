package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/cluster/internal/raftnet"
	"github.com/holdfast-go/holdfast/internal/wire"
)

func TestNewLeaderWaitsForOldLeadersSessions(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		old := leader(nodes...)
		victim := without(nodes, old)[0]
		rest := without(nodes, victim)
		r.cutOff(victim, rest...)
		next := without(rest, old)[0].self
		if err := old.raftNode().LeadershipTransferToServer(raft.ServerID(next.ID), raftnet.Address(next)).Error(); err != nil {
			t.Fatalf("transfer: %v", err)
		}
		r.await(testTimeout, "the new leader has moved the shards", func() bool { r.owners.check(nodes...); return served(rest...) })
	})
}

func TestExpiredMemberMustSeeItsShardsMoveBeforeNewSession(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(4)
		var victim *node // the non-voter, which learns only from pushes
		for _, n := range nodes {
			if n.raftNode().LastIndex() == 0 {
				victim = n
			}
		}

		rest := without(nodes, victim)
		r.cutOff(victim, rest...)
		r.await(testTimeout, "the others have its shards", func() bool { return served(rest...) })
		victim.refusesPushes.Store(true)
		r.net.Heal()
		for start := time.Now(); time.Since(start) < 4*time.Second; {
			r.owners.check(nodes...)
			if victim.SessionValid() {
				t.Fatal("got a session with a table that is older than its expiry")
			}
			time.Sleep(5 * time.Millisecond)
		}
		victim.refusesPushes.Store(false)
		r.await(testTimeout, "the session is back", func() bool { r.owners.check(nodes...); return victim.SessionValid() })
	})
}

func TestLiveMemberKeepsItsAddress(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		l := leader(nodes...)
		living := without(nodes, l)[0]
		req := wire.JoinRequest{
			Member:  member.Member{Node: member.Node{ID: "impostor", Addr: living.self.Addr}, Status: member.Joining},
			Cluster: "test", Settings: l.settings(),
		}
		req.Member.Types = l.types()
		got := l.leading.Load().acceptJoin(r.within(5*time.Second), req)
		if got.OK || !got.Final || !strings.Contains(got.Refusal, "alive") {
			t.Errorf("got %+v, want a final refusal: the member is alive", got)
		}
		if _, ok := l.View().Find(living.self.ID); !ok {
			t.Error("the living member was removed")
		}
	})
}

// A leader has expired the session of a member that is cut off. The next leader does not know yet
// that this member is silent, and must not move shards to it.
func TestNewLeaderAssignsNoShardsToExpiredMember(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(5)
		lead := leader(nodes...)
		rest := without(nodes, lead)
		lost := rest[0]
		others := without(nodes, lost)
		r.cutOff(lost, others...)
		r.await(testTimeout, "the others serve all shards", func() bool { return served(others...) })
		rest = without(rest, lost)
		lead.kill()
		r.await(testTimeout, "another leads", func() bool { return leader(rest...) != nil })
		until := time.Now().Add(2 * time.Second)
		for time.Now().Before(until) {
			rows, _ := rest[0].Shards("account")
			for _, row := range rows {
				if row.Owner == lost.self.ID || row.To == lost.self.ID {
					t.Fatalf("a shard goes to %s, which is cut off: %+v", lost.self, row)
				}
			}
			time.Sleep(time.Millisecond)
		}
	})
}
