package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/partition"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
	"github.com/holdfast-go/holdfast/sbr"
)

func TestOnlyVotersKnowTheVoters(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(4)
		var votes []member.NodeID
		for _, n := range nodes[:3] { // the oldest
			votes = append(votes, n.self.ID)
		}

		for i, n := range nodes {
			got, ok := n.Voters()
			if want := i < 3; ok != want {
				t.Errorf("node %d: got known %v, want %v", i, ok, want)
			}
			if ok && !slices.Equal(got, votes) {
				t.Errorf("node %d: got %v, want %v", i, got, votes)
			}
		}

		if got, ok := r.boot(addr(9)).Voters(); ok {
			t.Errorf("a node in no cluster: got %v, want nothing", got)
		}
	})
}

// The goroutine that makes a change may get a processor only when its node leads again. The claim
// then shows the voters of another change.
func TestChangeOfVotersEndsWithItsTerm(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		first := leader(nodes...)
		before := first.leading.Load()
		for range 2 { // until another node leads, and until the first one leads again
			l := leader(nodes...)
			r.await(testTimeout, "the leadership is handed over", func() bool {
				to := first.self
				if l == first {
					to = without(nodes, first)[0].self
				}
				lead := l.leading.Load()
				return lead == nil || lead.transfer(to) == nil
			})
			r.await(testTimeout, "another leads", func() bool { now := leader(nodes...); return now != nil && now != l })
		}

		after := first.leading.Load()
		if after == nil || after == before {
			t.Fatalf("got the leadership %p, want one after %p", after, before)
		}
		remove := voters.Step{Kind: voters.Remove, Node: without(nodes, first)[0].self}
		if before.changeVoters(t.Context(), remove) {
			t.Error("a change of an earlier term was made")
		}
		if got := len(first.instance().voters()); got != 3 {
			t.Errorf("got %d voters, want 3", got)
		}
		if !after.changeVoters(t.Context(), remove) {
			t.Error("a change of this term was not made")
		}
	})
}

// lineWriter is a writer that calls the function with each line of a log.
type lineWriter func(line string)

func (l lineWriter) Write(p []byte) (int, error) {
	l(string(p))
	return len(p), nil
}

// TestAddedVoterLearnsOfPromotion: from then on the cluster survives the leader's death.
func TestAddedVoterLearnsOfPromotion(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		second := r.boot(addr(2))
		known := make(chan int, 1)
		first := r.boot(addr(1), func(c *Config) {
			c.Logger = slog.New(slog.NewTextHandler(lineWriter(func(line string) {
				if strings.Contains(line, `step="voter added"`) {
					votes := second.instance().voters()
					known <- len(votes)
				}
			}), nil))
		})
		r.net.Delay(first.self, second.self, 20*time.Millisecond)
		first.mustForm()
		if err := second.Join(r.within(testTimeout), []string{first.self.Addr}); err != nil {
			t.Fatal(err)
		}
		if got := <-known; got != 2 {
			t.Errorf("when the second voter was added, it knew of %d, want 2", got)
		}
	})
}

// TestPartitionEndsAsSimulated compares the simulation with the behaviour of real
// nodes. A side lists its nodes by number; dead ones are killed.
func TestPartitionEndsAsSimulated(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(5)
	for _, tt := range []struct {
		nodes     int
		partition string
		want      string // the side that continues
	}{
		{3, "1|2,3", "2,3"}, // the oldest usually leads
		{3, "1,2|3", "1,2"},
		{3, "1|2|3", ""},
		{3, "dead:1|2,3", "2,3"},
		{3, "dead:1|2|3", ""},
		{2, "1|2", ""},
		{5, "1,2|3,4,5", "3,4,5"},
		{7, "1,2,3|4,5,6,7", "1,2,3"}, // of five voters
		{4, "1|2|3,4", ""},            // of three
	} {
		t.Run(fmt.Sprintf("%d nodes, %s", tt.nodes, tt.partition), func(t *testing.T) {
			sample.Select(t)
			inBubble(t, func(t *testing.T, r *rig) {
				nodes := r.form(tt.nodes)
				sim := simulate(t, nodes, tt.partition)
				survivor := ""
				if s := sim.Survivor(); s != nil {
					survivor = s.Name
				}
				if survivor != withNodeNames(tt.want) {
					t.Fatalf("simulated: got %q as the survivor, want %q: %s", survivor, tt.want, sim.Conclusion)
				}

				r.partitionAs(nodes, tt.partition)
				begin := time.Now()
				timing := Simulated(cluster.DefaultTiming())
				var contenders [][]*node
				for _, o := range sim.Outcomes {
					side := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool {
						return !slices.ContainsFunc(o.Members, func(m sbr.Member) bool { return m.ID == n.self.ID })
					})
					if o.Fate == partition.GoesOn {
						took := r.await(timing.Downed+20*time.Second, o.Name+" serves all shards and has downed the others", func() bool {
							v := side[0].View()
							return served(side...) && !slices.ContainsFunc(o.Judgement.Down, func(id member.NodeID) bool {
								m, ok := v.Find(id)
								return ok && m.Status != member.Down
							})
						})
						t.Logf("%s: %v", o.Name, took)
						continue
					}

					if o.Fate == partition.Contends {
						contenders = append(contenders, side)
						continue
					}
					for _, n := range side {
						var err error
						r.await(timing.GiveUp+20*time.Second, fmt.Sprintf("%s of %s gives up", n.self, o.Name), func() bool {
							if n.SessionValid() && time.Since(begin) > timing.SessionEnds {
								t.Fatalf("%s of %s holds a session %v after the cut, want it to have stopped", n.self, o.Name, time.Since(begin))
							}
							select {
							case err = <-n.Ended():
								return true
							default:
								return false
							}
						})
						if !errors.Is(err, ErrLostQuorum) {
							t.Errorf("%s of %s: got %v, want ErrLostQuorum", n.self, o.Name, err)
						}
					}
				}

				if len(contenders) > 0 {
					keepsRunning := func(side []*node) bool {
						return served(side...) && !slices.ContainsFunc(side, func(n *node) bool { return r.arbiter.nth(n.View().Generation) != 2 || !n.keepsRunning() })
					}
					r.await(timing.Lease+20*time.Second, "one of the contending sides survives", func() bool { return slices.ContainsFunc(contenders, keepsRunning) })
					for _, side := range contenders {
						if keepsRunning(side) {
							continue
						}
						for _, n := range side {
							if _, err := r.end(n, timing.GiveUp+20*time.Second); !errors.Is(err, ErrSuperseded) {
								t.Errorf("%s lost the claim: got %v, want ErrSuperseded", n.self, err)
							}
						}
					}
				}
				r.owners.check(nodes...)
			})
		})
	}
}

// withNodeNames replaces node numbers by the node names of a partition expression.
func withNodeNames(numbers string) string {
	var out strings.Builder
	for _, r := range numbers {
		if r >= '0' && r <= '9' {
			fmt.Fprintf(&out, "10.0.0.%c", r)
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}

// simulate simulates a partition with the data of a voter.
func simulate(t *testing.T, nodes []*node, numbers string) partition.Simulation {
	t.Helper()
	p, err := partition.Parse(withNodeNames(numbers))
	if err != nil {
		t.Fatal(err)
	}

	n := nodes[0]
	votes, ok := n.Voters()
	if !ok {
		t.Fatalf("%s does not vote", n.self)
	}

	c := partition.Cluster{Voters: votes, Leader: n.View().Leader, Store: true, AllowLossy: true, Timing: Simulated(n.cfg.Timing)}
	for _, m := range n.View().Members {
		c.Members = append(c.Members, sbr.Member{Member: m})
	}
	sim, err := partition.Simulate(nil, c, p)
	if err != nil {
		t.Fatal(err)
	}
	return sim
}

// partitionAs cuts the network between the sides and kills the dead nodes.
func (r *rig) partitionAs(nodes []*node, numbers string) {
	sideOf := map[*node]int{}
	var dead []*node
	for i, side := range strings.Split(numbers, "|") {
		list, isDead := strings.CutPrefix(side, "dead:")
		for number := range strings.SplitSeq(list, ",") {
			n := nodes[number[0]-'1']
			sideOf[n] = i
			if isDead {
				dead = append(dead, n)
			}
		}
	}

	for _, a := range nodes {
		for _, b := range nodes {
			if sideOf[a] < sideOf[b] && !slices.Contains(dead, a) && !slices.Contains(dead, b) {
				r.net.Cut(a.self, b.self)
			}
		}
	}
	r.killAll(dead) // with proof: their ports refuse connections
}
