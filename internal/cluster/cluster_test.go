package cluster

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestThreeNodesFormClusterAndShareShards(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		for _, n := range nodes {
			v := n.View()
			if got := len(v.Members); got != 3 {
				t.Errorf("%s: got %d members, want 3", n.self, got)
			}
			if r.arbiter.nth(n.View().Generation) != 1 {
				t.Errorf("%s: got generation %d, want the first of %v", n.self, v.Generation, r.arbiter.claimed)
			}
		}
		r.owners.check(nodes...)
		if got := len(r.arbiter.row.Voters); got != 3 {
			t.Errorf("claim row: got %d voters %v, want 3", got, r.arbiter.row.Voters)
		}
	})
}

func TestSixthMemberIsNonVoterAndFollowsPushes(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(6)
		r.await(testTimeout, "all tables are equal", func() bool {
			for _, n := range nodes[1:] {
				if n.replica.Index() != nodes[0].replica.Index() {
					return false
				}
			}
			return true
		})
		if l := nodes[5].raftNode().LastIndex(); l != 0 {
			t.Errorf("the sixth node: got raft index %d, want 0: it is not a raft server", l)
		}
	})
}

func TestKilledMembersShardsMoveAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		victim := without(nodes, leader(nodes...))[0]
		rest := without(nodes, victim)
		victim.kill()
		took := r.await(testTimeout, "survivors serve all shards", func() bool { r.owners.check(rest...); return served(rest...) })
		if took > 300*time.Millisecond {
			t.Errorf("got all shards served after %v, want below 300ms", took)
		}
		r.await(testTimeout, "the victim is removed", func() bool { return len(rest[0].View().Members) == 2 })
	})
}

func TestKilledLeaderIsReplacedAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		victim := leader(nodes...)
		rest := without(nodes, victim)
		victim.kill()
		took := r.await(testTimeout, "survivors serve all shards", func() bool { r.owners.check(rest...); return served(rest...) })
		if limit := rest[0].cfg.Timing.SessionTTL; took > limit { // mostly 100 ms; more when the first election has no winner
			t.Errorf("got all shards served after %v, want below a session of %v", took, limit)
		}
	})
}

func TestCutOffMemberLosesItsSession(t *testing.T) {
	for _, who := range []string{"member", "leader"} {
		t.Run(who, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				nodes := r.form(3)
				victim := leader(nodes...)
				if who == "member" {
					victim = without(nodes, victim)[0]
				}

				rest := without(nodes, victim)
				r.cutOff(victim, rest...)
				var ended time.Duration
				start := time.Now()
				took := r.await(testTimeout, "the majority serves all shards", func() bool {
					r.owners.check(nodes...)
					if ended == 0 && !victim.SessionValid() {
						ended = time.Since(start)
					}
					return served(rest...)
				})
				t.Logf("session over after %v, shards served after %v", ended, took)
				if ended == 0 || ended > 3*time.Second {
					t.Errorf("got the session over after %v, want within 3s", ended)
				}
				if took > 10*time.Second { // mostly 3.2 s; more when the first elections have no winner
					t.Errorf("got all shards served after %v, want within 10s", took)
				}
			})
		})
	}
}

func TestShortPartitionDownsNoMember(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		victim := without(nodes, leader(nodes...))[0]
		rest := without(nodes, victim)
		r.cutOff(victim, rest...)
		r.await(testTimeout, "the majority serves all shards", func() bool { return served(rest...) })
		r.net.Heal()
		r.await(testTimeout, "the victim serves again", func() bool { r.owners.check(nodes...); return victim.SessionValid() && served(nodes...) })
		if err := victim.Err(); err != nil {
			t.Errorf("the victim gave up: %v", err)
		}
		r.awaitBalanced(nodes...)
	})
}

func TestHungMemberIsDowned(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		victim := without(nodes, leader(nodes...))[0]
		rest := without(nodes, victim)
		r.net.Hang(victim.self)
		r.await(testTimeout, "the victim is removed", func() bool { return len(rest[0].View().Members) == 2 })
		r.net.Resume(victim.self)
		_, err := r.end(victim, testTimeout)
		if !errors.Is(err, ErrDowned) && !errors.Is(err, ErrLostQuorum) {
			t.Errorf("got %v, want ErrDowned or ErrLostQuorum", err)
		}
		if victim.SessionValid() {
			t.Error("the downed node still has a session")
		}
	})
}

func TestNodeWithoutQuorumStops(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.change = func(c *Config) { c.RequireHalf = true }
		nodes := r.form(3)
		r.killAll(nodes[:2])
		if _, err := r.end(nodes[2], testTimeout); !errors.Is(err, ErrLostQuorum) {
			t.Errorf("got %v, want ErrLostQuorum", err)
		}
	})
}

func TestConcurrentFormCreatesOneCluster(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		errs := make([]error, 5)
		nodes := make([]*node, 5)
		for i := range nodes {
			nodes[i] = r.boot(addr(i + 1))
		}

		var wg sync.WaitGroup
		for i, n := range nodes {
			wg.Go(func() { errs[i] = n.Form(r.within(20 * time.Second)) })
		}
		wg.Wait()
		won := 0
		for _, err := range errs {
			if err == nil {
				won++
			} else if !errors.Is(err, ErrClaimed) {
				t.Errorf("got %v, want ErrClaimed", err)
			}
		}

		if won != 1 {
			t.Errorf("got %d clusters, want 1", won)
		}
	})
}

func TestNewGenerationWaitsForOldSessions(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		for _, n := range nodes { // otherwise the last nodes to die may remove the first from the voters
			r.cutOff(n, without(nodes, n)...)
		}
		r.killAll(nodes)
		for _, n := range nodes {
			for _, other := range without(nodes, n) {
				r.net.Mend(n.self, other.self)
			}
		}

		again := r.boot(addr(1))
		if err := again.Form(r.within(time.Second)); !errors.Is(err, ErrClaimed) {
			t.Fatalf("got %v, want ErrClaimed until the store has confirmed the refusals", err)
		}
		time.Sleep(5 * time.Second)
		start := time.Now()
		again.mustForm()
		if took, want := time.Since(start), sessionTiming(again.cfg.Timing).ExpireAfter(); took < want {
			t.Errorf("got a session after %v, want at least %v", took, want)
		}
		if got := r.arbiter.nth(again.View().Generation); got != 2 {
			t.Errorf("got generation %d, want 2", got)
		}
	})
}

func TestFormRefusedWhileOldVoterIsAlive(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		nodes[1].kill()
		nodes[2].kill()
		n := r.boot(addr(9))
		if err := n.Form(r.within(20 * time.Second)); !errors.Is(err, ErrClaimed) {
			t.Errorf("got %v, want ErrClaimed: %s still answers", err, nodes[0].self)
		}
	})
}

func TestGracefulLeaveKeepsAllShardsServed(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		fresh := r.join(addr(4), nodes[0])
		all := append(nodes, fresh)
		r.awaitBalanced(all...)
		for _, who := range []*node{leader(all...), nil} {
			if who == nil {
				who = without(all, leader(all...))[0]
			}
			if !r.leave(who) {
				t.Errorf("%s: got that no node took its shards", who.self)
			}
			all = without(all, who)
			r.awaitBalanced(all...)
			r.owners.check(all...)
		}
	})
}

func TestNoSessionWaitAfterGracefulShutdownOfAllNodes(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		var wg sync.WaitGroup
		for _, n := range nodes {
			wg.Go(func() {
				if _, err := n.depart(r.within(20 * time.Second)); err != nil {
					t.Errorf("%s could not leave: %v", n.self, err)
				}
			})
		}

		wg.Wait()
		if got := r.arbiter.row.Voters; len(got) != 0 {
			t.Errorf("claim row: got voters %v, want none", got)
		}
		again := r.boot(addr(1))
		start := time.Now()
		again.mustForm()
		if took := time.Since(start); took > time.Second {
			t.Errorf("got formed after %v, want at once", took)
		}
	})
}

func TestRestartAtSameAddressReplacesDeadMember(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		victim := without(nodes, leader(nodes...))[0]
		rest := without(nodes, victim)
		victim.kill()
		again := r.join(victim.self.Addr, rest[0])
		r.awaitBalanced(append(rest, again)...)
		if _, ok := again.View().Find(victim.self.ID); ok {
			t.Error("the dead incarnation is still a member")
		}
	})
}

func TestPausedOwnerNeverOverlapsNewOwner(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		// Pause every node in turn, for less and for more than a session.
		for i, d := range []time.Duration{time.Second, 4 * time.Second, 2 * time.Second, 3500 * time.Millisecond} {
			victim := nodes[i%3]
			r.net.Hang(victim.self)
			for start := time.Now(); time.Since(start) < d; {
				r.owners.check(nodes...)
				time.Sleep(5 * time.Millisecond)
			}
			r.net.Resume(victim.self)
			r.await(testTimeout, "all nodes serve again", func() bool { r.owners.check(nodes...); return served(nodes...) })
		}
	})
}

func TestStoreOutageStopsVoterChangesButNotSessions(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		var away atomic.Bool
		r.change = func(c *Config) { c.Arbiter = unavailableArbiter{r.arbiter, &away} }
		nodes := r.form(2)
		away.Store(true)
		third := r.join(addr(3), nodes[0])
		all := append(nodes, third)
		r.await(testTimeout, "three members serve", func() bool { return served(all...) })
		if got := len(r.arbiter.row.Voters); got != 2 {
			t.Errorf("got %d registered voters, want 2", got)
		}
		away.Store(false)
		r.awaitBalanced(all...)
	})
}

func TestSlowElectionIsNotInterrupted(t *testing.T) {
	// Both survivors may become candidates before they hear of each other. Raft then retries after
	// random times. If such elections were interrupted each time, none would ever succeed.
	const within = 30 * time.Second
	for _, delay := range []time.Duration{30 * time.Millisecond, 50 * time.Millisecond, 90 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				nodes := r.form(3)
				victim := leader(nodes...)
				rest := without(nodes, victim)
				r.slow(delay, rest...)
				term := victim.raftNode().CurrentTerm()
				victim.kill()
				took := r.await(testTimeout, "survivors serve all shards", func() bool { r.owners.check(rest...); return served(rest...) })
				if took > within {
					t.Errorf("got all shards served after %v and %d elections, want at most %v", took, leader(rest...).raftNode().CurrentTerm()-term, within)
				}
			})
		})
	}
}
