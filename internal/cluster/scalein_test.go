package cluster

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// raftServers returns the raft servers as the leader among nodes knows them.
func raftServers(nodes ...*node) []raft.Server {
	if l := leader(nodes...); l != nil {
		return l.raftNode().GetConfiguration().Configuration().Servers
	}
	return nil
}

// voterIDs returns those of the raft servers that vote.
func voterIDs(nodes ...*node) (ids []member.NodeID) {
	for _, s := range raftServers(nodes...) {
		if s.Suffrage == raft.Voter {
			ids = append(ids, member.NodeID(s.ID))
		}
	}
	return ids
}

func TestMostMembersLeaveTogether(t *testing.T) {
	slowtest.Skip(t)
	for _, size := range []int{12, 30} {
		t.Run(fmt.Sprintf("%d to 3", size), func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				nodes := r.form(size)
				l := leader(nodes...)
				before := voterIDs(nodes...)
				// One voter that does not lead stays, and two non-voters.
				var stay []*node
				for _, n := range nodes {
					isVoter := slices.Contains(before, n.self.ID)
					if (n != l && isVoter && len(stay) == 0) || (!isVoter && len(stay) > 0 && len(stay) < 3) {
						stay = append(stay, n)
					}
				}

				leaving := without(nodes, stay...)
				var mu sync.Mutex
				gone := map[member.NodeID]bool{}
				failed := map[member.NodeID]error{}
				began := time.Now()
				for _, n := range leaving {
					go func() {
						_, err := n.depart(r.within(time.Minute))
						mu.Lock()
						defer mu.Unlock()
						gone[n.self.ID] = true
						if err != nil {
							failed[n.self.ID] = err
						}
					}()
				}

				led, longest := time.Now(), time.Duration(0)
				r.await(testTimeout, "all have left and three remain", func() bool {
					r.owners.check(nodes...)
					for _, n := range stay {
						if !n.SessionValid() {
							t.Fatalf("%s has no session %v after the others began to leave", n.self, time.Since(began))
						}
					}

					if l := leader(nodes...); l != nil && l.SessionValid() {
						led = time.Now()
					}
					longest = max(longest, time.Since(led))
					mu.Lock()
					defer mu.Unlock()

					alive, now := 0, voterIDs(nodes...)
					for _, id := range now {
						if !gone[id] {
							alive++
						}
					}

					if len(now) > 0 && alive < len(now)/2+1 {
						t.Fatalf("got %d of %d voters left, want a quorum at every moment", alive, len(now))
					}
					return len(gone) == len(leaving) && len(stay[0].View().Members) == 3 && served(stay...)
				})
				for id, err := range failed {
					t.Errorf("%s could not leave: %v", id, err)
				}

				t.Logf("%d have left after %v; no leader for %v at most", len(leaving), time.Since(began), longest)
				if limit := 3 * time.Second; longest > limit {
					t.Errorf("got no leader for %v, want at most %v", longest, limit)
				}
				r.awaitBalanced(stay...)
				r.await(testTimeout, "the three that stay are the only voters", func() bool {
					return len(voterIDs(stay...)) == 3 && len(raftServers(stay...)) == 3
				})
				for _, n := range stay {
					if row := r.arbiter.row.Voters; !slices.Contains(row, n.self.String()) || len(row) > 4 {
						t.Errorf("claim row: got voters %v, want the three and at most the last one that left", row)
					}
				}
			})
		})
	}
}

func TestAllNonVotersKilledTogether(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(11)
		before := voterIDs(nodes...)
		l := leader(nodes...)
		var rest []*node
		for _, n := range nodes {
			if slices.Contains(before, n.self.ID) {
				rest = append(rest, n)
			}
		}

		if len(rest) != 5 {
			t.Fatalf("got %d voters, want 5", len(rest))
		}
		for _, n := range without(nodes, rest...) {
			n.kill()
		}

		took := r.await(testTimeout, "the voters serve all shards", func() bool {
			r.owners.check(rest...)
			for _, n := range rest {
				if !n.SessionValid() {
					t.Fatalf("%s lost its session", n.self)
				}
			}
			return served(rest...)
		})
		// The killed members cannot be witnesses for each other, so their sessions must expire.
		if limit := rest[0].cfg.Timing.SessionTTL + 300*time.Millisecond; took > limit {
			t.Errorf("got all shards served after %v, want at most %v", took, limit)
		}

		r.await(testTimeout, "the dead are removed", func() bool { return len(rest[0].View().Members) == 5 })
		if leader(rest...) != l {
			t.Error("got another leader, want the one that was not touched")
		}
		if after := voterIDs(rest...); !slices.Equal(before, after) {
			t.Errorf("got voters %v, want %v as before", after, before)
		}
	})
}

// The host replaces a process by a new one at the same address, and no connection breaks. The only
// proof of the old one's death is the new incarnation at its address.
func TestRestartInPlaceReplacesVanishedMember(t *testing.T) {
	slowtest.Skip(t)
	for _, who := range []string{"leader", "voter", "non-voter"} {
		t.Run(who, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				nodes := r.form(7)
				l, votes := leader(nodes...), voterIDs(nodes...)
				i := slices.IndexFunc(nodes, func(n *node) bool {
					switch who {
					case "leader":
						return n == l
					case "voter":
						return n != l && slices.Contains(votes, n.self.ID)
					}
					return !slices.Contains(votes, n.self.ID)
				})
				old := nodes[i]
				rest := without(nodes, old)
				r.owners.forget(old.self.ID)
				old.session.end()
				r.net.Hang(old.self) // its connections stay open, but carry nothing
				again := r.boot(old.self.Addr)
				began := time.Now()
				ctx := r.within(20 * time.Second)
				for {
					err := again.Join(ctx, []string{rest[0].self.Addr, rest[1].self.Addr})
					if err == nil {
						break
					}
					if !wait.Sleep(ctx, 100*time.Millisecond) {
						t.Fatalf("join: %v", err)
					}
				}

				limit := rest[0].cfg.Timing.SessionTTL // mostly a third of it
				if who == "leader" {
					limit = 10 * time.Second // long enough for elections without a winner
				}
				if took := time.Since(began); took > limit {
					t.Errorf("got the new one up after %v, want within %v: without waiting for the old one's session", took, limit)
				}

				all := append(slices.Clone(rest), again)
				r.await(testTimeout, "the old one is gone and all shards are served", func() bool {
					r.owners.check(all...)
					return showsRemoved(again, old) && showsRemoved(rest[0], old) && served(all...)
				})
				r.awaitBalanced(all...)
			})
		})
	}
}
