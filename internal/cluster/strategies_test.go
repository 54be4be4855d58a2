package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sbr"
)

// sideOutcome is the outcome of a partition for one side.
type sideOutcome string

const (
	continues  sideOutcome = "continues in its generation"
	claims     sideOutcome = "continues in the next generation"
	dissolved  sideOutcome = "is stopped by the strategy despite its quorum"
	stops      sideOutcome = "stops without a quorum"
	superseded sideOutcome = "is superseded by the next generation"
)

// membershipError returns the error with which the nodes of the side stop, or nil if they continue.
func (f sideOutcome) membershipError() error {
	switch f {
	case dissolved:
		return ErrDissolved
	case stops:
		return ErrLostQuorum
	case superseded:
		return ErrSuperseded
	case continues, claims:
	}
	return nil
}

// judge returns the decision of the split-brain resolver about a side.
func (r *rig) judge(s sbr.Strategy, members []member.Member, voters []member.NodeID, here []*node, quorum, lossy bool) sbr.Judgement {
	r.t.Helper()
	row, err := generation.Parse(r.arbiter.claim())
	if err != nil {
		r.t.Fatal(err)
	}
	side := sbr.Side{Voters: voters, Quorum: quorum, Store: true, AllowLossy: lossy, Abdicated: row.Abdicated}
	for _, m := range members {
		side.Members = append(side.Members, sbr.Member{Member: m})
	}
	for _, n := range here {
		side.Here = append(side.Here, n.self.ID)
	}
	return sbr.Judge(s, side)
}

func TestStrategiesDecideWhichSideSurvives(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(4)
	db := func(nodes ...int) func(int, *Config) {
		return func(i int, c *Config) {
			for _, n := range nodes {
				if n == i {
					c.Self.Roles = []string{"db"}
				}
			}
		}
	}
	tests := []struct {
		name     string
		size     int
		strategy sbr.Strategy
		lossy    bool
		change   func(i int, c *Config)
		first    []int // the nodes of one side; the rest are the other side
		want     [2]sideOutcome
	}{
		{"keep-majority, two voters: the lowest address wins", 2, sbr.KeepMajority{}, false, nil, []int{1}, [2]sideOutcome{claims, superseded}},
		{"keep-majority by role, two voters: the one with the role wins", 2, sbr.KeepMajority{Role: "db"}, false, db(2), []int{1}, [2]sideOutcome{superseded, claims}},
		{"keep-majority by role, the voters count", 5, sbr.KeepMajority{Role: "db"}, false, db(1, 2), []int{1, 2}, [2]sideOutcome{stops, continues}},
		{"static-quorum, large enough", 5, sbr.StaticQuorum{QuorumSize: 3}, false, nil, []int{1, 2}, [2]sideOutcome{stops, continues}},
		{"static-quorum, the raft quorum is smaller than the static one", 7, sbr.StaticQuorum{QuorumSize: 4}, false, nil, []int{1, 2, 3}, [2]sideOutcome{dissolved, stops}},
		{"static-quorum by role", 5, sbr.StaticQuorum{QuorumSize: 2, Role: "db"}, false, db(1, 2, 3), []int{1, 2}, [2]sideOutcome{stops, dissolved}},
		{"keep-oldest, the majority continues without the oldest", 5, sbr.KeepOldest{}, false, nil, []int{1, 2}, [2]sideOutcome{stops, continues}},
		{"keep-oldest, age breaks the tie of two", 2, sbr.KeepOldest{}, false, nil, []int{2}, [2]sideOutcome{superseded, claims}},
		{"keep-oldest strict, the oldest alone stops", 5, sbr.KeepOldest{Strict: true, DownIfAlone: true}, false, nil, []int{1}, [2]sideOutcome{stops, continues}},
		{"keep-oldest strict, the oldest has the quorum", 5, sbr.KeepOldest{Strict: true, DownIfAlone: true}, false, nil, []int{1, 2, 3}, [2]sideOutcome{continues, stops}},
		{"keep-oldest strict, the majority abdicates", 5, sbr.KeepOldest{Strict: true, DownIfAlone: true}, true, nil, []int{1, 2}, [2]sideOutcome{claims, dissolved}},
		{"keep-oldest strict, with RequireHalf both stop", 5, sbr.KeepOldest{Strict: true, DownIfAlone: true}, false, nil, []int{1, 2}, [2]sideOutcome{stops, dissolved}},
		{"lease-majority, two voters: the lowest address wins", 2, sbr.LeaseMajority{}, false, nil, []int{1}, [2]sideOutcome{claims, superseded}},
		{"lease-majority, the quorum", 5, sbr.LeaseMajority{}, false, nil, []int{1, 2}, [2]sideOutcome{stops, continues}},
		{"down-all", 3, sbr.DownAll{}, false, nil, []int{1}, [2]sideOutcome{stops, dissolved}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			sample.Select(t)
			inBubble(t, func(t *testing.T, r *rig) {
				i := 0
				r.change = func(c *Config) {
					i++
					c.Strategy, c.RequireHalf, c.KnownRoles = tt.strategy, !tt.lossy, []string{"db"}
					if tt.change != nil {
						tt.change(i, c)
					}
				}
				nodes := r.form(tt.size)
				var sides [2][]*node
				for _, i := range tt.first {
					sides[0] = append(sides[0], nodes[i-1])
				}

				sides[1] = without(nodes, sides[0]...)
				members := nodes[0].View().Members
				row, err := generation.Parse(r.arbiter.claim())
				if err != nil {
					t.Fatal(err)
				}

				voters := generation.IDs(row.Voters)
				if tt.size == 2 { // so that the expected winner notices the cut in time
					r.await(testTimeout, "sessions that end together", func() bool {
						return nodes[0].session.expiry().Sub(nodes[1].session.expiry()).Abs() < sbr.ForceDelay*3/5
					})
				}

				for _, n := range sides[0] {
					r.cutOff(n, sides[1]...)
				}
				for i, side := range sides {
					want := tt.want[i].membershipError()
					if want == nil {
						continue
					}
					for _, n := range side {
						took, err := r.end(n, 40*time.Second)
						if !errors.Is(err, want) {
							t.Fatalf("%s: got %v after %v, want that its side %s", n.self, err, took, tt.want[i])
						}
						if tt.want[i] == superseded {
							continue
						}
						words := r.judge(tt.strategy, members, voters, side, tt.want[i] == dissolved, tt.lossy).Reason.Words
						if !strings.Contains(err.Error(), words) && !r.namesLaterVoters(err, tt.strategy, members, side, tt.lossy) {
							t.Errorf("%s: got %v, want the words of the resolver: %s", n.self, err, words)
						}
					}
				}

				for i, side := range sides {
					if tt.want[i].membershipError() != nil {
						continue
					}
					want := 1
					if tt.want[i] == claims {
						want = 2
					}

					r.await(testTimeout, "the side survives and serves", func() bool {
						r.owners.check(nodes...)
						for _, n := range side {
							if r.arbiter.nth(n.View().Generation) != want || !n.keepsRunning() {
								return false
							}
						}
						return served(side...)
					})
				}
			})
		})
	}
}

// namesLaterVoters reports whether an error has the resolver's reason for the voters in the claim
// row now. The other side may have changed them.
func (r *rig) namesLaterVoters(err error, s sbr.Strategy, members []member.Member, side []*node, lossy bool) bool {
	r.t.Helper()
	row, perr := generation.Parse(r.arbiter.claim())
	if perr != nil {
		r.t.Fatal(perr)
	}
	return strings.Contains(err.Error(), r.judge(s, members, generation.IDs(row.Voters), side, false, lossy).Reason.Words)
}

func TestLeaseMinorityClaimsAfterDelay(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		strategy := sbr.LeaseMajority{MinorityDelay: 3 * time.Second}
		r.change = func(c *Config) { c.Strategy = strategy }
		nodes := r.form(2)
		r.vanish(nodes[0]) // the lowest address
		took := r.await(testTimeout, "the other node survives", func() bool { return r.arbiter.nth(nodes[1].View().Generation) == 2 && served(nodes[1]) })
		if least := nodes[1].cfg.Timing.SessionTTL/2 + strategy.MinorityDelay; took < least {
			t.Errorf("got %v, want at least %v", took, least)
		}
	})
}

// pausingArbiter is an arbiter that can pause the calling node before or after a swap.
type pausingArbiter struct {
	*memArbiter
	before, after func(next Claim)
}

// SwapClaim implements Arbiter.
func (p *pausingArbiter) SwapClaim(ctx context.Context, old uint64, next Claim) (Claim, bool, error) {
	if p.before != nil {
		p.before(next)
	}
	row, swapped, err := p.memArbiter.SwapClaim(ctx, old, next)
	if p.after != nil {
		p.after(next)
	}
	return row, swapped, err
}

func TestSurvivorPausedDuringClaim(t *testing.T) {
	slowtest.Skip(t)
	for _, d := range []time.Duration{10 * time.Second, time.Minute} {
		for _, when := range []string{"before", "after"} {
			for _, other := range []string{"lives behind a cut", "is dead"} {
				t.Run(fmt.Sprintf("for %v %s it, the other %s", d, when, other), func(t *testing.T) {
					inBubble(t, func(t *testing.T, r *rig) {
						p := &pausingArbiter{memArbiter: r.arbiter}
						var first *node
						var armed atomic.Bool
						hang := func(next Claim) {
							if p.nth(next.Generation) == 1 || !armed.Swap(false) {
								return
							}
							r.net.Hang(first.self)
							time.Sleep(d)
							r.net.Resume(first.self)
						}
						r.change = func(c *Config) {
							if c.Self.Addr == addr(1) {
								c.Arbiter = p
							}
						}
						if when == "before" {
							p.before = hang
						} else {
							p.after = hang
						}

						nodes := r.form(2)
						first = nodes[0]
						armed.Store(true)
						if other == "is dead" {
							r.vanish(nodes[1])
						} else {
							r.net.Cut(nodes[0].self, nodes[1].self)
						}

						on := func(n *node) bool { return r.arbiter.nth(n.View().Generation) == 2 && n.keepsRunning() && served(n) }
						switch {
						case other == "is dead":
							r.await(d+testTimeout, "the paused node survives", func() bool { return on(first) })
						case when == "before":
							r.await(testTimeout, "the other node survives", func() bool { r.owners.check(nodes...); return on(nodes[1]) })
							if _, err := r.end(first, d+testTimeout); !errors.Is(err, ErrSuperseded) {
								t.Errorf("the paused one: got %v, want ErrSuperseded", err)
							}
							r.watchOwners(10*time.Second, nodes...)
						default:
							if _, err := r.end(nodes[1], 30*time.Second); !errors.Is(err, ErrSuperseded) {
								t.Errorf("the other: got %v, want ErrSuperseded", err)
							}
							r.await(d+testTimeout, "the paused node survives", func() bool { r.owners.check(nodes...); return on(first) })
						}
					})
				})
			}
		}
	}
}

// restart boots a new process at a node's address. Like bootstrap, it joins a node that
// answers, or forms a cluster.
func (r *rig) restart(at string) *node {
	n := r.boot(at)
	n.spawn(func(ctx context.Context) {
		for ctx.Err() == nil {
			actx, cancel := context.WithTimeout(ctx, 5*time.Second)
			err := n.Join(actx, []string{addr(1), addr(2), addr(3)})
			if err != nil && actx.Err() == nil {
				err = n.Form(actx)
			}
			cancel()
			if err == nil || !wait.Sleep(ctx, 200*time.Millisecond) {
				return
			}
		}
	})
	return n
}

func TestMembersRestartedDuringPartitionFormOneCluster(t *testing.T) {
	slowtest.Skip(t)
	for _, size := range []int{2, 3} {
		for _, after := range []time.Duration{0, 2 * time.Second, 3500 * time.Millisecond, 10 * time.Second} {
			t.Run(fmt.Sprintf("%d nodes, restarted after %v", size, after), func(t *testing.T) {
				inBubble(t, func(t *testing.T, r *rig) {
					nodes := r.form(size)
					r.cutOff(nodes[0], nodes[1:]...)
					r.watchOwners(after, nodes...)
					now := []*node{nodes[0]}
					for i, n := range nodes[1:] {
						n.kill()
						now = append(now, r.restart(addr(i+2)))
					}

					r.watchOwners(time.Second, now...)
					r.net.Heal()
					// A node whose membership has ended restarts.
					one := func() bool {
						r.owners.check(now...)
						for i, n := range now {
							if len(endedNodes(n)) > 0 {
								n.kill()
								now[i] = r.restart(addr(i + 1))
								return false
							}
						}
						return served(now...) && leader(now...) != nil
					}
					took := r.await(testTimeout, "one cluster of all nodes", one)
					t.Logf("all nodes are in one cluster %v after the network healed", took)
					r.awaitBalanced(now...)
					for _, n := range now {
						if got, want := n.View().Generation, now[0].View().Generation; got != want {
							t.Errorf("%s: got generation %d, want %d", n.self, got, want)
						}
					}
				})
			})
		}
	}
}

// The processes of a side that is dissolved end at once. Its leader must still leave the generation
// to the other side, on the claim row, or no side survives.
func TestDissolvedSideAbdicatesBeforeItEnds(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		r.change = func(c *Config) { c.Strategy = sbr.KeepOldest{Strict: true} }
		nodes := r.form(5)
		for _, n := range nodes {
			n.done.Go(func() {
				select {
				case <-n.membershipOver:
					n.cancel()
				case <-t.Context().Done():
				}
			})
		}

		oldest, others := nodes[:2], nodes[2:]
		for _, n := range oldest {
			r.cutOff(n, others...)
		}
		r.await(testTimeout, "the side with the oldest member survives", func() bool {
			return r.arbiter.nth(oldest[0].View().Generation) == 2 && served(oldest...)
		})
	})
}
