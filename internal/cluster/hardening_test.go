package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/cluster/internal/raftnet"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wire"
	"github.com/holdfast-go/holdfast/sbr"
)

// slow adds a delay each way between all nodes.
func (r *rig) slow(d time.Duration, nodes ...*node) {
	for _, a := range nodes {
		for _, b := range nodes {
			if a != b {
				r.net.Delay(a.self, b.self, d)
			}
		}
	}
}

func TestManyMembersJoinAsFastAsOne(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		r.slow(50*time.Millisecond, nodes...)
		lead := leader(nodes...)
		const many = 30
		for i := range many {
			lead.unreachableNodes.Store(member.NodeID(fmt.Sprintf("m%02d", i)), true) // these members do not exist
			m := member.Member{Node: member.Node{ID: member.NodeID(fmt.Sprintf("m%02d", i)), Addr: addr(100 + i)}, Status: member.Joining, Types: lead.types()}
			req := wire.JoinRequest{Member: m, Cluster: "test", Settings: lead.settings()}
			if got := lead.leading.Load().acceptJoin(r.within(5*time.Second), req); !got.OK {
				t.Fatalf("join: %+v", got)
			}
		}

		start := time.Now()
		for i := range many {
			lead.leading.Load().renew(wire.Renew{
				ID: member.NodeID(fmt.Sprintf("m%02d", i)), Generation: lead.View().Generation, Applied: lead.replica.Index(),
			}, func(wire.LeaderReply) {})
		}

		r.await(testTimeout, "all are up", func() bool {
			up := 0
			for _, m := range lead.View().Members {
				if m.Status == member.Up {
					up++
				}
			}
			return up == 3+many
		})
		// One round trip confirms the renewals, one commits the changes, and one may be in
		// flight when they arrive. await checks every 5 ms.
		if got, limit := time.Since(start), 605*time.Millisecond; got > limit {
			t.Errorf("got %v for %d members, want at most %v", got, many, limit)
		}
	})
}

func TestConsecutiveChangesArePushedTogether(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(4)
		lead := leader(nodes...)
		var pushes atomic.Int64
		follower := nodes[3] // not a voter, so only pushes update its table
		follower.tr.Handle(servicePush, requireReply(func(m remote.Message) {
			pushes.Add(1)
			follower.onPush(m)
		}))
		caughtUp := func() bool { return follower.replica.Index() == lead.replica.Index() }
		r.watchOwners(50*time.Millisecond, nodes...)

		pushes.Store(0)
		again := table.SetStatus{ID: lead.self.ID, Status: member.Up}
		const many = 200
		for range many {
			if _, err := lead.leading.Load().commit(again); err != nil {
				t.Fatal(err)
			}
			synctest.Wait() // until all reactions to this change have ended
		}

		took := r.await(testTimeout, "the follower has them", caughtUp)
		if got := pushes.Load(); got > pushBurst+3 {
			t.Errorf("got %d pushes for %d changes at once, want few", got, many)
		}
		if took > 4*pushPause {
			t.Errorf("the last one arrived after %v, want at most %v", took, 4*pushPause)
		}

		r.watchOwners(50*time.Millisecond, nodes...)
		for n := range pushBurst {
			if _, err := lead.leading.Load().commit(again); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if !caughtUp() {
				t.Errorf("change %d after a quiet time was not pushed immediately", n+1)
			}
		}
	})
}

func TestRedirectLoopDoesNotSpin(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(7)
		exits, x, y := nodes[4], nodes[5], nodes[6]
		rest := without(nodes, exits, x, y)
		for _, n := range rest {
			r.cutOff(n, exits, x, y)
		}

		r.slow(100*time.Microsecond, exits, x, y)
		var renewals atomic.Int64
		for _, n := range []*node{x, y} {
			n.tr.Handle(serviceRenew, func(m remote.Message) {
				if m.From == exits.self {
					renewals.Add(1)
				}
				n.onRenew(m)
			})
			n.tr.Handle(servicePropose, func(m remote.Message) { m.Reply(wire.EncodeLeaderReply(wire.LeaderReply{OK: true})) })
		}

		const term, renewAtOnce = 100, 4
		x.replica.SetLeader(y.self, term)
		y.replica.SetLeader(x.self, term)
		exits.replica.SetLeader(x.self, term)
		exits.exiting.Store(true)
		exits.spawn(func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
			defer cancel()
			_ = exits.Exit(ctx)
		})
		time.Sleep(2 * time.Second)
		if got, limit := renewals.Load(), int64(2*time.Second/(exits.cfg.Timing.Renew/50))+2*renewAtOnce; got > limit {
			t.Errorf("got %d renewals in 2 s, want at most %d", got, limit)
		}
	})
}

func TestSessionFloorIncludesDeposedLeadersGrants(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		old := leader(nodes...)
		in, term := old.instance(), old.leading.Load().term
		next := without(nodes, old)[0].self
		r.slow(50*time.Millisecond, nodes...)
		// The leader's goroutine is between the commit and the confirmation of the sessions.
		granted := time.Now()
		if !in.transport.Confirm(term, func() {}) {
			t.Fatal("the leader may confirm")
		}
		if err := in.raft.LeadershipTransferToServer(raft.ServerID(next.ID), raftnet.Address(next)).Error(); err != nil {
			t.Fatalf("transfer: %v", err)
		}

		r.await(testTimeout, "it is in the next term", func() bool { return in.raft.CurrentTerm() > term })
		if in.transport.Confirm(term, func() { t.Error("a deposed leader granted a session") }) {
			t.Error("a deposed leader confirmed a session")
		}
		got := in.lastHeard(term + 1)
		if !got.OK || !got.Heard || time.Now().Add(-got.Age).Before(granted) {
			t.Errorf("got %+v, want that it confirmed a session %v ago at most", got, time.Since(granted))
		}
	})
}

func TestRetiredServerTakesNoPartInItsGeneration(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		lead := leader(nodes...)
		follower, third := without(nodes, lead)[0], without(nodes, lead)[1]
		r.slow(50*time.Millisecond, nodes...)
		r.watchOwners(time.Second, nodes...)

		// The leader promises while a commit that would confirm sessions is in flight.
		in, term := lead.instance(), lead.leading.Load().term
		barrier := in.raft.Barrier(raftnet.Timeout)
		answers := make(chan wire.LeaderReply, 1)
		lead.leading.Load().renew(wire.Renew{ID: follower.self.ID, Generation: lead.View().Generation, Applied: lead.replica.Index()}, func(a wire.LeaderReply) { answers <- a })
		time.Sleep(20 * time.Millisecond)
		commit := in.raft.CommitIndex()
		lead.generationMu.Lock()
		lead.retire(t.Context())
		lead.generationMu.Unlock()

		// A follower promises, too.
		fin := follower.instance()
		follower.generationMu.Lock()
		follower.retire(t.Context())
		follower.generationMu.Unlock()

		before, last := fin.raft.CurrentTerm(), fin.raft.LastIndex()
		var vote raft.RequestVoteResponse
		req := &raft.RequestVoteRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(third.self.ID), Addr: []byte(raftnet.Address(third.self))},
			Term:      before + 10, LastLogIndex: last + 100, LastLogTerm: before + 10, LeadershipTransfer: true,
		}
		tin := third.instance()
		if tin == nil {
			t.Fatal("the third one has promised, too: no node can ask for a vote")
		}
		if err := tin.transport.RequestVote(raft.ServerID(follower.self.ID), raftnet.Address(follower.self), req, &vote); err == nil {
			t.Errorf("a server that promised answered a request for its vote: %+v", vote)
		}

		var appended raft.AppendEntriesResponse
		entries := &raft.AppendEntriesRequest{
			RPCHeader: req.RPCHeader, Term: before + 10, PrevLogEntry: last, PrevLogTerm: before,
			Entries: []*raft.Log{{Index: last + 1, Term: before + 10, Type: raft.LogNoop}},
		}
		if err := tin.transport.AppendEntries(raft.ServerID(follower.self.ID), raftnet.Address(follower.self), entries, &appended); err == nil {
			t.Errorf("a server that promised acknowledged an entry: %+v", appended)
		}
		if got := fin.raft.LastIndex(); got != last {
			t.Errorf("got last index %d, want %d as before the promise", got, last)
		}
		if err := barrier.Error(); err == nil {
			t.Error("a commit that was under way when the leader promised went on")
		}
		if a := <-answers; a.OK {
			t.Error("a leader that promised confirmed a session")
		}
		if in.transport.Confirm(term, func() {}) {
			t.Error("a leader that promised may confirm sessions")
		}
		if got := in.raft.CommitIndex(); got != commit {
			t.Errorf("got commit index %d, want %d as before the promise", got, commit)
		}
	})
}

func TestSurvivorsWaitForStore(t *testing.T) {
	for name, tt := range map[string]struct {
		back  time.Duration // when the store answers again
		claim bool
	}{
		"it comes back in time": {40 * time.Second, true},
		"it stays away":         {time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				var away atomic.Bool
				r.change = func(c *Config) { c.Arbiter = unavailableArbiter{r.arbiter, &away} }
				nodes := r.form(2)
				away.Store(true)
				start := time.Now()
				r.vanish(nodes[0])
				if tt.claim {
					r.watchOwners(tt.back, nodes[1])
					if g := r.arbiter.nth(nodes[1].View().Generation); g != 1 || nodes[1].SessionValid() {
						t.Errorf("without the store: got generation %d, session %v, want 1 and none", g, nodes[1].SessionValid())
					}
					away.Store(false)
					took := r.await(testTimeout, "the survivor continues", func() bool {
						return r.arbiter.nth(nodes[1].View().Generation) == 2 && nodes[1].keepsRunning() && served(nodes[1])
					})
					// The other node has the lowest address and thus precedence, so the survivor
					// waits for ForceDelay. Then it waits for a new leader.
					if limit := sbr.ForceDelay + 3*nodes[1].cfg.Timing.Renew; took > limit {
						t.Errorf("got %v after the store was back, want at most %v", took, limit)
					}
				} else {
					_, err := r.end(nodes[1], 2*time.Minute)
					if took, least := time.Since(start), nodes[1].cfg.Timing.Lease+nodes[1].cfg.Timing.LostAfter; took < least || took > least+5*time.Second {
						t.Errorf("got the end after %v, want soon after %v", took, least)
					}
					if !errors.Is(err, ErrLostQuorum) || !strings.Contains(err.Error(), "store is down") {
						t.Errorf("got %v, want ErrLostQuorum because the store is down", err)
					}
				}
			})
		})
	}
}

func TestSurvivorResolvesUncertainClaim(t *testing.T) {
	for _, lost := range []int{1, 5, 20} {
		t.Run(fmt.Sprintf("%d answers lost", lost), func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				d := &lostAnswerArbiter{memArbiter: r.arbiter}
				r.change = func(c *Config) {
					if c.Self.Addr == addr(2) {
						c.Arbiter = d
					}
				}
				nodes := r.form(2)
				r.await(testTimeout, "node 1 leads, so that no other node writes", func() bool { return nodes[0].Leads() })
				r.vanish(nodes[0])
				time.Sleep(time.Millisecond)
				d.times = lost
				r.await(testTimeout, "the survivor continues", func() bool {
					return r.arbiter.nth(nodes[1].View().Generation) == 2 && nodes[1].keepsRunning() && served(nodes[1])
				})
			})
		})
	}
}

// A one-way message has no Reply function through which a service could report that it is malformed.
func TestMalformedTellsAreDropped(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(2)
		from, to, malformed := nodes[0].tr, nodes[1].self, []byte{0xff}
		for _, service := range []remote.Service{serviceJoin, serviceRenew, servicePropose} {
			if err := from.Lane(to, remote.Control).Post(remote.Post{Service: service, Payload: malformed}); err != nil {
				t.Fatal(err)
			}

			_, err := from.Ask(r.within(time.Second), to, service, malformed)
			if e, ok := errors.AsType[*remote.Error](err); !ok || e.Code != remote.CodeMalformed {
				t.Errorf("service %v: got %v for the next request, want a rejection as malformed", service, err)
			}
		}
	})
}
