package cluster

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/remote"
)

func distrustRefusals(c *Config) { c.DistrustRefusals = true }

// refusals are the ways in which the connections between one node and another can be refused.
var refusals = map[string]func(r *rig, n, other *node){
	"outbound": func(r *rig, n, other *node) { r.net.Refuse(n.self, other.self) },
	"inbound":  func(r *rig, n, other *node) { r.net.Refuse(other.self, n.self) },
	"both": func(r *rig, n, other *node) {
		r.net.Refuse(n.self, other.self)
		r.net.Refuse(other.self, n.self)
	},
}

// eachRefusal runs a test on three nodes for each kind of refusal, with the leader and with a
// follower as the victim.
func eachRefusal(t *testing.T, change func(*Config), test func(t *testing.T, r *rig, victim *node, others []*node)) {
	t.Helper()
	sample := slowtest.Every(5)
	for name, refuse := range slowtest.Sorted(refusals) {
		for _, leads := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, leader %v", name, leads), func(t *testing.T) {
				sample.Select(t)
				inBubble(t, func(t *testing.T, r *rig) {
					r.change = change
					nodes := r.form(3)
					victim := leader(nodes...)
					if !leads {
						victim = without(nodes, victim)[0]
					}
					others := without(nodes, victim)
					for _, other := range others {
						refuse(r, victim, other)
					}
					test(t, r, victim, others)
				})
			})
		}
	}
}

// watch calls check regularly for d.
func (r *rig) watch(d time.Duration, check func()) {
	r.t.Helper()
	end := time.Now().Add(d)
	r.await(2*d, "time to pass", func() bool { check(); return time.Now().After(end) })
}

// stillFirstGeneration checks that the nodes are members of the first generation and serve all
// shards.
func (r *rig) stillFirstGeneration(nodes ...*node) {
	r.t.Helper()
	if got := r.arbiter.nth(r.arbiter.claim().Generation); got != 1 {
		r.t.Fatalf("got %d generations, want 1", got)
	}
	for _, n := range nodes {
		if err := n.Err(); err != nil {
			r.t.Fatalf("%s has ended: %v", n.self, err)
		}
	}
	r.await(testTimeout, "all shards served", func() bool { return served(nodes...) })
}

func TestBriefDistrustedRefusalsRemoveNoNode(t *testing.T) {
	slowtest.Skip(t)
	eachRefusal(t, distrustRefusals, func(_ *testing.T, r *rig, _ *node, _ []*node) {
		r.watch(2*time.Second, func() { r.owners.check(r.nodes...) })
		r.net.Heal()
		r.watch(15*time.Second, func() { r.owners.check(r.nodes...) })
		r.stillFirstGeneration(r.nodes...)
	})
}

func TestLastingDistrustedRefusalsKeepSingleOwner(t *testing.T) {
	slowtest.Skip(t)
	eachRefusal(t, distrustRefusals, func(_ *testing.T, r *rig, _ *node, others []*node) {
		r.watch(25*time.Second, func() { r.owners.check(r.nodes...) })
		r.stillFirstGeneration(others...)
	})
}

func TestTrustedRefusalsDoNotEvictMajority(t *testing.T) {
	slowtest.Skip(t)
	eachRefusal(t, nil, func(_ *testing.T, r *rig, victim *node, others []*node) {
		r.watch(20*time.Second, func() { r.owners.check(r.nodes...) })
		r.net.Heal()
		time.Sleep(10 * time.Second)
		if victim.keepsRunning() {
			others = append(others, victim)
		}
		r.stillFirstGeneration(others...)
	})
}

// The node has suspended its session by the time its shards move.
func TestRefusedNodeSuspendsItself(t *testing.T) {
	for _, size := range []int{3, 4} {
		for i := range size {
			inBubble(t, func(t *testing.T, r *rig) {
				nodes := r.form(size)
				others := without(nodes, nodes[i])
				for _, other := range others {
					refusals["both"](r, nodes[i], other)
				}
				time.Sleep(protocol.Grace - time.Millisecond)
				if nodes[i].SessionValid() {
					t.Errorf("node %d of %d has a session after its connections broke", i, size)
				}
				r.await(200*time.Millisecond, "its shards move", func() bool { return served(others...) })
			})
		}
	}
}

func TestLeaderRefusedInTurnEvictsNoNode(t *testing.T) {
	slowtest.Skip(t)
	for name, refuse := range refusals {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				nodes := r.form(3)
				lead := leader(nodes...)
				others := without(nodes, lead)
				for _, other := range others {
					refuse(r, lead, other)
					r.watch(time.Second, func() { r.owners.check(nodes...) })
				}
				r.watch(10*time.Second, func() { r.owners.check(nodes...) })
				r.net.Heal()
				r.watch(5*time.Second, func() { r.owners.check(nodes...) })
				if lead.keepsRunning() {
					others = nodes
				}
				r.stillFirstGeneration(others...)
			})
		})
	}
}

func TestBriefRefusalsWithoutConfirmationRemoveNoNode(t *testing.T) {
	slowtest.Skip(t)
	// The first nodes, including the leader, are separated from the last ones.
	for name, c := range map[string]struct{ size, first, last int }{"pair": {2, 1, 1}, "one path": {3, 1, 1}, "two of five": {5, 3, 2}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				nodes := r.form(c.size)
				for _, n := range nodes[:c.first] {
					for _, other := range nodes[c.size-c.last:] {
						refusals["both"](r, n, other)
					}
				}
				r.watch(2*time.Second, func() { r.owners.check(nodes...) })
				r.net.Heal()
				r.watch(10*time.Second, func() { r.owners.check(nodes...) })
				r.stillFirstGeneration(nodes...)
			})
		})
	}
}

func TestCrashSuspendsNoSurvivor(t *testing.T) {
	for i := range 3 {
		inBubble(t, func(t *testing.T, r *rig) {
			nodes := r.form(3)
			others := without(nodes, nodes[i])
			nodes[i].kill()
			synctest.Wait()
			r.await(200*time.Millisecond, "its shards move", func() bool {
				if !others[0].SessionValid() || !others[1].SessionValid() {
					t.Fatalf("a survivor of node %d has no session", i)
				}
				return served(others...)
			})
		})
	}
}

// failingWitness is the transport of a node on which requests to the witness service fail.
type failingWitness struct{ Transport }

// Handle implements remote.Transport.
func (d failingWitness) Handle(s remote.Service, h remote.Handler) {
	if s != serviceWitness {
		d.Transport.Handle(s, h)
	}
}

func TestFailingWitnessConfirmsNoCrash(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(2)
		r.wrap = func(t Transport) Transport { return failingWitness{t} }
		old := r.join(addr(3), nodes[0])
		r.awaitBalanced(nodes[0], nodes[1], old)
		nodes[1].kill()
		if took := r.await(testTimeout, "its shards move", func() bool { return served(nodes[0], old) }); took < 2*time.Second || took > 3500*time.Millisecond {
			t.Errorf("the shards moved after %v, want them to move when the session expires", took)
		}
	})
}

func TestRefusedNewcomerFormsNoGeneration(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		fresh := r.boot(addr(4))
		for _, n := range nodes {
			refusals["both"](r, fresh, n)
		}

		for range 80 { // longer than the lease
			if err := fresh.Form(r.within(5 * time.Second)); !errors.Is(err, ErrClaimed) {
				t.Fatalf("got %v, want ErrClaimed", err)
			}
			time.Sleep(time.Second)
		}

		r.net.Heal()
		if err := fresh.Join(r.within(testTimeout), []string{addr(1)}); err != nil {
			t.Fatal(err)
		}
		r.stillFirstGeneration(r.nodes...)
	})
}

func TestLeavingSurvivorClaimsNoGeneration(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.drain = time.Second
		nodes := r.form(2)
		if err := nodes[0].Leave(r.within(time.Second)); err != nil {
			t.Fatal(err)
		}
		nodes[1].kill()
		if _, err := r.end(nodes[0], testTimeout); !errors.Is(err, ErrLostQuorum) || r.arbiter.nth(r.arbiter.claim().Generation) != 1 {
			t.Errorf("got %v and the claim %+v, want ErrLostQuorum in the first generation", err, r.arbiter.claim())
		}
	})
}

// Without trusted refusals, the next start would have to wait for the lease.
func TestSimultaneousShutdownClosesClaim(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.change = distrustRefusals
		var leaving sync.WaitGroup
		for _, n := range r.form(5) {
			ctx := r.within(testTimeout)
			leaving.Go(func() {
				if _, err := n.depart(ctx); err != nil {
					t.Errorf("%s could not leave: %v", n.self, err)
				}
			})
		}
		leaving.Wait()
		if got := r.arbiter.claim().Voters; len(got) > 0 {
			t.Errorf("got the voters %v, want none", got)
		}
	})
}

func TestSupersededLeaderStopsServing(t *testing.T) {
	slowtest.Skip(t)
	for _, lease := range []time.Duration{0, -1} {
		inBubble(t, func(t *testing.T, r *rig) {
			r.change = func(c *Config) { c.Timing.Lease = lease }
			nodes := r.form(3)
			lead := leader(nodes...)
			for swapped := false; !swapped; {
				row := r.arbiter.claim()
				row.Generation++
				_, swapped, _ = r.arbiter.SwapClaim(t.Context(), row.Version, row)
			}

			if took := r.await(testTimeout, "the leader stops", func() bool { return !lead.SessionValid() }); took > 1600*time.Millisecond {
				t.Errorf("lease %v: the leader served for %v, want it to stop when it next reads the claim", lease, took)
			}
			time.Sleep(2 * time.Second)
			r.watch(5*time.Second, func() {
				for _, n := range nodes {
					if n.SessionValid() {
						t.Fatalf("lease %v: %s still has a session", lease, n.self)
					}
				}
			})
			if _, err := r.end(lead, 10*time.Second); !errors.Is(err, ErrSuperseded) {
				t.Errorf("lease %v: got %v, want ErrSuperseded", lease, err)
			}
		})
	}
}
