package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
)

// end waits until a node's membership ends and returns why and when.
func (r *rig) end(n *node, within time.Duration) (took time.Duration, err error) {
	r.t.Helper()
	took = r.await(within, fmt.Sprintf("the end of %s", n.self), func() bool {
		select {
		case err = <-n.Ended():
			return true
		default:
			return false
		}
	})
	return took, err
}

// keepsRunning reports whether a node is a member and has a session.
func (n *node) keepsRunning() bool {
	select {
	case <-n.membershipOver:
		return false
	default:
		return n.SessionValid()
	}
}

// killAll kills nodes together, so that the other nodes cannot react to the first death. Cut links
// between the killed nodes stay cut.
func (r *rig) killAll(nodes []*node) {
	var kills sync.WaitGroup
	for _, n := range nodes {
		r.cutOff(n, without(r.nodes, nodes...)...)
	}
	for _, n := range nodes {
		kills.Go(n.kill)
	}
	kills.Wait()
	for _, n := range nodes {
		for _, other := range without(r.nodes, nodes...) {
			r.net.Mend(n.self, other.self)
			r.net.Mend(other.self, n.self)
		}
	}
}

func TestTwoNodeClusterSurvivesLossOfEitherNode(t *testing.T) {
	for _, who := range []string{"the leader survives", "the leader dies"} {
		for _, how := range []string{"killed", "vanished"} {
			t.Run(who+", the other is "+how, func(t *testing.T) {
				inBubble(t, func(t *testing.T, r *rig) {
					nodes := r.form(2)
					last := leader(nodes...)
					if who == "the leader dies" {
						last = without(nodes, last)[0]
					}

					other := without(nodes, last)[0]
					if how == "vanished" {
						r.net.Cut(last.self, other.self)
					}
					other.kill()
					took := r.await(testTimeout, "the survivor serves all shards", func() bool {
						return r.arbiter.nth(last.View().Generation) == 2 && last.keepsRunning() && served(last)
					})
					t.Logf("%s: served again after %v", t.Name(), took)
					// The other node's session must expire first, and the half with the
					// lowest address may have precedence. The survivor must not also wait
					// for its pending requests to the other node.
					if limit := 3800 * time.Millisecond; took > limit {
						t.Errorf("got %v, want at most %v", took, limit)
					}
					r.awaitBalanced(last, r.join(addr(3), last))
				})
			})
		}
	}
}

func TestEvenSplitLeavesOneSideRunning(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(2)
		r.net.Cut(nodes[0].self, nodes[1].self)
		took, err := r.end(nodes[1], 30*time.Second)
		if !errors.Is(err, ErrSuperseded) {
			t.Errorf("the half without the lowest address: got %v, want ErrSuperseded", err)
		}
		t.Logf("stopped after %v: %v", took, err)
		nodes[1].kill()
		r.await(testTimeout, "the half with the lowest address serves", func() bool { return nodes[0].keepsRunning() && served(nodes[0]) })
	})
}

// goOn checks that survivors continue in the second generation, from when on they serve all
// shards, that none of their processes ends, and that no session of the dead can be valid.
func (r *rig) goOn(survivors ...*node) (took time.Duration) {
	r.t.Helper()
	took = r.await(testTimeout, "the survivors serve all shards", func() bool {
		r.owners.check(r.nodes...)
		for _, n := range survivors {
			if err := n.Err(); err != nil {
				r.t.Fatalf("%s has ended: %v", n.self, err)
			}
			if r.arbiter.nth(n.View().Generation) != 2 || !n.keepsRunning() {
				return false
			}
		}
		return served(survivors...)
	})
	if wait := sessionTiming(survivors[0].cfg.Timing).ExpireAfter(); took < wait {
		r.t.Errorf("got %v, want at least %v: sessions of the old generation may run", took, wait)
	}
	r.awaitBalanced(survivors...)
	return took
}

func pick(nodes []*node, which []int) (out []*node) {
	for _, i := range which {
		out = append(out, nodes[i])
	}
	return out
}

// Of six nodes, the first five vote.
var fewerThanHalf = []struct {
	of   int
	left []int
}{{3, []int{0}}, {5, []int{4}}, {5, []int{0, 1}}, {6, []int{0}}, {6, []int{5}}, {6, []int{1, 2, 5}}}

// survive runs a test for each case of fewerThanHalf, with the nodes that are to die and the others.
func survive(t *testing.T, test func(t *testing.T, r *rig, gone, survivors []*node)) {
	t.Helper()
	sample := slowtest.Every(3)
	for _, tt := range fewerThanHalf {
		t.Run(fmt.Sprintf("of %d, %v are left", tt.of, tt.left), func(t *testing.T) {
			sample.Select(t)
			inBubble(t, func(t *testing.T, r *rig) {
				nodes := r.form(tt.of)
				survivors := pick(nodes, tt.left)
				test(t, r, without(nodes, survivors...), survivors)
			})
		})
	}
}

func TestAnyNumberButOneMayDieAtOnce(t *testing.T) {
	slowtest.Skip(t)
	survive(t, func(t *testing.T, r *rig, gone, survivors []*node) {
		r.killAll(gone)
		limit := 6 * time.Second // 4.1 s of silence, and randomized timers
		if len(survivors) > 1 {  // the others must find the new generation and may need another attempt to join it
			limit = 9 * time.Second
		}
		if took := r.goOn(survivors...); took > limit {
			t.Errorf("served again after %v, want at most %v, because the store confirms the refusals", took, limit)
		}
	})
}

func TestSurvivorsContinueAfterLeaseWithoutProofOfDeath(t *testing.T) {
	slowtest.Skip(t)
	survive(t, func(t *testing.T, r *rig, gone, survivors []*node) {
		r.killAll(gone)
		for _, n := range gone {
			r.cutOff(n, survivors...)
		}
		if took := r.goOn(survivors...); took < time.Minute || took > 75*time.Second {
			t.Errorf("served again after %v, want the lease of 1m0s and little more", took)
		}
	})
}

// A majority that lives renews the lease, so the others stop as soon as they ever did.
func TestMinorityBehindPartitionStops(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(5)
		for _, n := range nodes[:2] {
			r.cutOff(n, nodes[2:]...)
		}
		for _, n := range nodes[:2] {
			if took, err := r.end(n, 30*time.Second); !errors.Is(err, ErrLostQuorum) || took > 17*time.Second {
				t.Errorf("got %v after %v, want ErrLostQuorum within 17s", err, took)
			}
		}
		if !served(nodes[2:]...) {
			t.Error("the majority does not serve")
		}
	})
}

// While their lease lasts, all nodes wait for the others, and none has to restart.
func TestIsolatedNodesResumeAfterReconnect(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(5)
		for i, n := range nodes {
			r.cutOff(n, nodes[i+1:]...)
		}
		time.Sleep(45 * time.Second)
		for _, a := range nodes {
			for _, b := range without(nodes, a) {
				r.net.Mend(a.self, b.self)
			}
		}

		r.await(testTimeout, "all nodes serve again", func() bool {
			r.owners.check(nodes...)
			for _, n := range nodes {
				if err := n.Err(); err != nil {
					t.Fatalf("%s has ended: %v", n.self, err)
				}
			}
			return served(nodes...) && r.arbiter.nth(nodes[0].View().Generation) == 1
		})
		r.awaitBalanced(nodes...)
	})
}

func TestMinorityStopsIfOneMemberRequiresHalf(t *testing.T) {
	slowtest.Skip(t)
	for _, last := range []int{0, 4} {
		t.Run(fmt.Sprintf("node %d", last+1), func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				r.change = func(c *Config) { c.RequireHalf = c.Self.Addr == addr(last+1) }
				nodes := r.form(5)
				survivors := nodes[:2]
				r.killAll(nodes[2:])
				for _, n := range survivors {
					took, err := r.end(n, 30*time.Second)
					if !errors.Is(err, ErrLostQuorum) || took > 8*time.Second || !strings.Contains(err.Error(), "fewer than half") {
						t.Errorf("got %v after %v, want ErrLostQuorum because fewer than half are left, within 8s", err, took)
					}
				}
			})
		})
	}
}

// A minority can survive once the last node with RequireHalf has left.
func TestUpdateLetsMinoritySurvive(t *testing.T) {
	requireHalf := func(c *Config) { c.RequireHalf = true }
	agreed := func(r *rig) bool {
		synctest.Wait() // so that the leader cannot write the claim between the reads below
		row, err := generation.Parse(r.arbiter.claim())
		if err != nil {
			r.t.Fatal(err)
		}
		for _, n := range r.nodes {
			if says, err := n.AllowsLossy(r.t.Context()); err != nil || (says != row.Lossy && !n.cfg.RequireHalf) {
				r.t.Errorf("%s says %v, %v, want %v as in the claim", n.self, says, err, row.Lossy)
			}
		}
		return row.Lossy
	}
	inBubble(t, func(t *testing.T, r *rig) {
		r.change = requireHalf
		old := r.form(3)
		r.change = nil
		nodes := slices.Clone(old)
		for i, n := range old {
			if agreed(r) {
				t.Fatalf("the claim lets a minority survive while %d members require half", len(old)-i)
			}
			nodes = append(without(nodes, n), r.join(addr(4+i), n))
			r.leave(n)
			r.awaitBalanced(nodes...)
		}

		r.await(10*time.Second, "the claim lets a minority survive", func() bool { return agreed(r) })

		back := r.join(addr(9), nodes[0], requireHalf) // a rollback
		r.await(10*time.Second, "the claim lets no minority survive", func() bool { return !agreed(r) })
		r.leave(back)
		r.await(10*time.Second, "the claim lets a minority survive again", func() bool { return agreed(r) })
		r.awaitBalanced(nodes...)
		r.killAll(nodes[1:])
		r.goOn(nodes[0])
	})
}

func TestWithoutStoreOnlyLowestAddressSurvives(t *testing.T) {
	for _, last := range []int{0, 1} {
		t.Run(fmt.Sprintf("node %d survives", last+1), func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				r.change = func(c *Config) { c.Arbiter = nil }
				nodes := r.form(2)
				nodes[1-last].kill()
				if last == 0 {
					r.await(testTimeout, "the lowest address survives", func() bool {
						return nodes[0].View().Generation > nodes[1].View().Generation && nodes[0].keepsRunning() && served(nodes[0])
					})
				} else if _, err := r.end(nodes[1], 10*time.Second); !errors.Is(err, ErrLostQuorum) || !strings.Contains(err.Error(), "without a store") {
					t.Errorf("got %v, want ErrLostQuorum because there is no store", err)
				}
			})
		})
	}
}

// The wait after a lossy claim is part of the table, so the next successor waits as
// well.
func TestSecondSuccessorAlsoWaitsForOldSessions(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(5)
		survivors := nodes[:2]
		start := time.Now()
		r.killAll(nodes[2:])
		r.await(testTimeout, "both survivors are in the next generation", func() bool {
			return r.arbiter.nth(survivors[0].View().Generation) == 2 && r.arbiter.nth(survivors[1].View().Generation) == 2 && leader(survivors...) != nil
		})
		first := leader(survivors...)
		r.await(testTimeout, "both vote", func() bool { ids, ok := without(survivors, first)[0].Voters(); return ok && len(ids) == 2 })
		first.kill()
		last := without(survivors, first)[0]
		r.await(testTimeout, "the last one serves", func() bool { return r.arbiter.nth(last.View().Generation) == 3 && last.keepsRunning() && served(last) })
		if took, wait := time.Since(start), sessionTiming(last.cfg.Timing).ExpireAfter(); took < wait {
			t.Errorf("got a session after %v, want at least %v: those of the first generation may still run", took, wait)
		}
	})
}
