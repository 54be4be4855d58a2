package cluster

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/cluster/internal/raftnet"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// showsRemoved reports whether a node's table shows another node as down or does not contain it.
func showsRemoved(n, other *node) bool {
	m, ok := n.View().Find(other.self.ID)
	return !ok || m.Status == member.Down
}

// During a leadership transfer raft refuses every commit immediately. A goroutine that
// retries without a pause would block everything else.
func TestDeathDuringLeadershipTransferIsCommittedAfterIt(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(5)
		l := leader(nodes...)
		others := without(nodes, l)
		// The successor is cut off from the leader, so the transfer fails.
		next, victim := others[0], others[1]
		r.net.Cut(l.self, next.self)
		handover := l.raftNode().LeadershipTransferToServer(raft.ServerID(next.self.ID), raftnet.Address(next.self))
		time.Sleep(10 * time.Millisecond)
		victim.kill()
		rest := without(nodes, victim)
		r.await(testTimeout, "the table of the majority shows the death", func() bool {
			r.owners.check(rest...)
			return leader(rest...) != nil && showsRemoved(leader(rest...), victim)
		})
		if handover.Error() == nil && leader(rest...) == l {
			t.Error("got a handover to a successor that cannot be reached, and the leader leads on")
		}
	})
}

func TestLeavingLeaderExitsWhenSuccessorIsLost(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(3)
	for name, lose := range slowtest.Sorted(map[string]func(r *rig, l, next *node){
		"killed":            func(_ *rig, _, next *node) { next.kill() },
		"frozen":            func(r *rig, _, next *node) { r.net.Hang(next.self) },
		"cut off":           func(r *rig, l, next *node) { r.net.Cut(l.self, next.self) },
		"cannot reply":      func(r *rig, l, next *node) { r.net.CutOneWay(next.self, l.self) },
		"cannot be reached": func(r *rig, l, next *node) { r.net.CutOneWay(l.self, next.self) },
	}) {
		t.Run(name, func(t *testing.T) {
			sample.Select(t)
			inBubble(t, func(t *testing.T, r *rig) {
				nodes := r.form(5)
				l := leader(nodes...)
				lead := l.leading.Load()
				byID := map[member.NodeID]*node{}
				for _, n := range without(nodes, l) {
					byID[n.self.ID] = n
					r.net.Delay(l.self, n.self, 15*time.Millisecond) // so that the handover takes time
				}

				ctx := r.within(30 * time.Second)
				left := make(chan error, 1)
				go func() {
					_, err := l.depart(ctx)
					left <- err
				}()
				var next *node
				r.await(testTimeout, "the leader is leaving", func() bool {
					to, ok := lead.successor()
					if ok {
						next = byID[to.ID]
					}
					s, _ := l.Status()
					return s == member.Leaving
				})
				lose(r, l, next)
				rest := without(nodes, l)
				r.await(testTimeout, "another leads, without the one that leaves", func() bool {
					r.owners.check(nodes...)
					return leader(rest...) != nil && showsRemoved(leader(rest...), l)
				})
				// The leaving node may be cut off, and downed before it hears of its removal.
				if err := <-left; err != nil && !errors.Is(err, ErrDowned) && !errors.Is(err, ErrLostQuorum) {
					t.Errorf("the leader could not leave: %v", err)
				}

				r.await(testTimeout, "all shards are served", func() bool {
					r.owners.check(nodes...)
					if next.SessionValid() {
						return served(rest...)
					}
					return served(without(rest, next)...)
				})
			})
		})
	}
}

func TestSuccessorRenewsItsSession(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(5)
		l := leader(nodes...)
		reachable := without(nodes, l)
		for len(reachable) > 0 {
			to, ok := l.leading.Load().successor()
			if !ok {
				t.Fatalf("got no successor, want one of %d", len(reachable))
			}
			lost := slices.IndexFunc(reachable, func(n *node) bool { return n.self == to })
			if lost < 0 {
				t.Fatalf("got %s, which has not renewed since it was cut off", to)
			}
			r.net.Cut(l.self, reachable[lost].self)
			reachable = slices.Delete(reachable, lost, lost+1)
			time.Sleep(1300 * time.Millisecond) // two renewals and a half
			if !l.Leads() {
				break // too few are left
			}
		}

		if len(reachable) > 2 {
			t.Errorf("got the end of the leadership with %d voters reachable, want at most 2", len(reachable))
		}
	})
}
