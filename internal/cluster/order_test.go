package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

func shard(i int) placement.Key { return placement.Key{Type: "account", Shard: i} }

// order sends an order through this node, and fails the test if it is refused.
func (n *node) order(o Order) OrderReport {
	n.rig.t.Helper()
	report, err := n.Order(n.rig.within(20*time.Second), o)
	if err != nil {
		n.rig.t.Fatalf("order %+v: %v", o, err)
	}
	return report
}

// orderRefusal sends an order that must be refused, and returns the reason.
func (n *node) orderRefusal(o Order) string {
	n.rig.t.Helper()
	report, err := n.Order(n.rig.within(20*time.Second), o)
	var refusal *OrderError
	if !errors.As(err, &refusal) || refusal.MayHaveTakenEffect {
		n.rig.t.Fatalf("order %+v: got %+v and %v, want a refusal that took no effect", o, report, err)
	}
	return refusal.Reason
}

func (n *node) row(i int) placement.Shard {
	rows, _ := n.Shards("account")
	return rows[i]
}

// ownShard returns one of the node's shards.
func (n *node) ownShard() placement.Key {
	rows, _ := n.Shards("account")
	return shard(slices.IndexFunc(rows, func(row placement.Shard) bool { return row.Owner == n.self.ID }))
}

func (n *node) owns() int {
	owned := 0
	n.replica.Read(func(t *table.Table) { owned = t.Shards.Owned(n.self.ID) })
	return owned
}

func TestCordonAndDrainOrders(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		lead := leader(nodes...)
		others := without(nodes, lead)
		a, b := others[0], others[1]

		r.checkReport(b.order(Order{Kind: CordonNode, Node: a.self.ID}), "gets no new shards and keeps its 4")
		if again := b.order(Order{Kind: CordonNode, Node: a.self.ID}); len(again.Changes) != 0 {
			t.Errorf("a second cordon changed %v, want nothing", again.Changes)
		}
		b.kill()
		r.await(testTimeout, "the leader has what the killed node had", func() bool { return served(lead, a) && lead.owns() == 8 })
		if got := a.owns(); got != 4 {
			t.Errorf("the cordoned node owns %d shards, want the 4 that it had", got)
		}

		dry := a.order(Order{Kind: DrainNode, Node: a.self.ID, DryRun: true})
		r.checkReport(dry, "its 4 move away")
		if len(dry.Ops) != 4 || a.owns() != 4 {
			t.Errorf("got %d ops and %d shards in a dry run, want 4 and 4", len(dry.Ops), a.owns())
		}
		if report := a.order(Order{Kind: DrainNode, Node: a.self.ID}); len(report.Ops) != 4 || report.Ops[0].Kind != placement.BeginMove {
			t.Errorf("got ops %v, want four moves", report.Ops)
		}

		r.await(testTimeout, "the drained node owns nothing", func() bool { return a.owns() == 0 && served(lead, a) })
		if s, _ := a.Status(); s != member.Up {
			t.Errorf("the drained node is %s, want up", s)
		}
		if why := a.orderRefusal(Order{Kind: DrainNode, Node: lead.self.ID}); !strings.Contains(why, "no other member can take shards") {
			t.Errorf("got %q, want that no other member is left", why)
		}
		if why := a.orderRefusal(Order{Kind: CordonNode, Node: a.self.ID}); !strings.Contains(why, "uncordon it first") {
			t.Errorf("got %q, want that it is drained", why)
		}
		a.order(Order{Kind: UncordonNode, Node: a.self.ID})
		r.await(testTimeout, "it has its share again", func() bool { return a.owns() == 6 && served(lead, a) })
	})
}

// checkReport checks that a report contains a text.
func (r *rig) checkReport(report OrderReport, want string) {
	r.t.Helper()
	if got := strings.Join(report.Changes, "; "); !strings.Contains(got, want) {
		r.t.Errorf("changes got %q, want them to say %q", got, want)
	}
}

func TestManuallyMovedShardStays(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		lead := leader(nodes...)
		others := without(nodes, lead)
		a, b := others[0], others[1]
		var key placement.Key
		for i, moved := 0, 0; moved < 3; i++ { // more than the planner would leave there
			if a.row(i).Owner != a.self.ID {
				key, moved = shard(i), moved+1
				r.checkReport(b.order(Order{Kind: MoveShard, Node: a.self.ID, Shard: key}), "moves from")
				r.await(testTimeout, "it runs there", func() bool { return served(nodes...) && a.row(i).Owner == a.self.ID })
			}
		}

		time.Sleep(5 * time.Second)
		ordered := 0
		for i := range testShards {
			if row := a.row(i); row.Ordered {
				ordered++
				if row.Owner != a.self.ID || row.Moves.Total == 0 {
					t.Errorf("shard %d went on: %+v", i, row)
				}
			}
		}

		if ordered != 3 {
			t.Errorf("got %d shards marked, want 3", ordered)
		}
		for _, tt := range []struct {
			o    Order
			want string
		}{
			{Order{Kind: MoveShard, Node: "nobody", Shard: key}, "not a member"},
			{Order{Kind: MoveShard, Node: b.self.ID, Shard: shard(99)}, "there is no shard account/99"},
			{Order{Kind: MoveShard, Node: b.self.ID}, "needs a shard"},
			{Order{Kind: "dance"}, "unknown"},
		} {
			if why := b.orderRefusal(tt.o); !strings.Contains(why, tt.want) {
				t.Errorf("order %+v: got %q, want %q", tt.o, why, tt.want)
			}
		}

		if got := b.order(Order{Kind: MoveShard, Node: a.self.ID, Shard: key}); len(got.Changes) != 0 {
			t.Errorf("moving it to where it is changed %v, want nothing", got.Changes)
		}
		// The mark is removed when the owner leaves, and by a rebalance.
		a.order(Order{Kind: Rebalance})
		r.awaitBalanced(nodes...)
		for i := range testShards {
			if a.row(i).Ordered {
				t.Errorf("shard %d is still marked after a rebalance", i)
			}
		}
	})
}

func TestShardPinsAndCordonsSurviveLeaderChange(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(4)
		lead := leader(nodes...)
		others := without(nodes, lead)
		a := others[0]
		pinned, cordoned := others[1].ownShard(), others[2].ownShard()
		a.order(Order{Kind: PinShard, Node: a.self.ID, Shard: pinned})
		a.order(Order{Kind: CordonShard, Shard: cordoned})
		r.await(testTimeout, "the pin is obeyed", func() bool { return served(nodes...) && a.row(pinned.Shard).Owner == a.self.ID })
		if why := a.orderRefusal(Order{Kind: MoveShard, Node: others[1].self.ID, Shard: pinned}); !strings.Contains(why, "unpin it first") {
			t.Errorf("got %q, want that it is pinned", why)
		}

		lead.kill()
		r.awaitBalanced(others...) // so that only one voter dies at a time
		if row := a.row(pinned.Shard); row.Pinned != a.self.ID || row.Owner != a.self.ID {
			t.Errorf("after a leader change the pinned row is %+v", row)
		}
		if row := a.row(cordoned.Shard); !row.Cordoned || row.Owner != others[2].self.ID {
			t.Errorf("after a leader change the cordoned row is %+v", row)
		}

		a.kill()
		rest := without(others, a)
		r.await(testTimeout, "the pin is gone with its member", func() bool { return served(rest...) && rest[0].row(pinned.Shard).Pinned == "" })
		rest[0].order(Order{Kind: UncordonShard, Shard: cordoned})
		if rest[0].row(cordoned.Shard).Cordoned {
			t.Error("the shard is still cordoned")
		}
	})
}

func TestDownOrderWaitsForSessionToExpire(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		lead := leader(nodes...)
		others := without(nodes, lead)
		victim, other := others[0], others[1]
		if dry := other.order(Order{Kind: DownNode, Node: victim.self.ID, DryRun: true}); len(dry.Ops) != 4 {
			t.Errorf("got ops %v, want four assignments", dry.Ops)
		}

		done := make(chan struct{})
		go func() {
			defer close(done)
			other.order(Order{Kind: DownNode, Node: victim.self.ID})
		}()
		r.await(testTimeout, "the others serve everything", func() bool {
			r.owners.check(nodes...)
			return served(lead, other)
		})
		<-done
		if _, err := r.end(victim, testTimeout); !errors.Is(err, ErrDowned) {
			t.Errorf("got %v, want ErrDowned", err)
		}
		victim.stop()
		r.await(testTimeout, "the victim is removed", func() bool { return len(other.View().Members) == 2 })
	})
}

func TestDownOrderKeepsQuorumAndLastMember(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		lead := leader(nodes...)
		others := without(nodes, lead)
		errs := make(chan error, 2)
		for _, n := range others {
			go func() {
				_, err := lead.Order(r.within(20*time.Second), Order{Kind: DownNode, Node: n.self.ID})
				errs <- err
			}()
		}

		var refused *OrderError
		if err := errors.Join(<-errs, <-errs); !errors.As(err, &refused) || !strings.Contains(refused.Reason, "not a quorum") {
			t.Fatalf("downing two of three at once: got %v, want one refused for the quorum", err)
		}
		gone := others[0]
		if !showsRemoved(lead, gone) {
			gone = others[1]
		}

		rest := without(nodes, gone)
		gone.stop()
		r.await(testTimeout, "the two that are left serve", func() bool { return served(rest...) })
		last := without(rest, lead)[0]
		last.order(Order{Kind: LeaveNode, Node: last.self.ID})
		r.await(testTimeout, "it knows that it is to leave", func() bool { s, _ := last.Status(); return s == member.Leaving })
		for _, kind := range []OrderKind{DownNode, LeaveNode} {
			if why := lead.orderRefusal(Order{Kind: kind, Node: lead.self.ID}); !strings.Contains(why, "end the cluster") {
				t.Errorf("%s of the last member: got %q, want a refusal", kind, why)
			}
		}
	})
}

func TestLeaderIsDownedByItsSuccessor(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		lead := leader(nodes...)
		others := without(nodes, lead)
		// The old leader may be downed before it hears of it.
		var failed *OrderError
		if _, err := lead.Order(r.within(20*time.Second), Order{Kind: DownNode, Node: lead.self.ID}); err != nil && (!errors.As(err, &failed) || !failed.MayHaveTakenEffect) {
			t.Fatal(err)
		}
		r.await(testTimeout, "the others serve", func() bool { r.owners.check(nodes...); return served(others...) })
		lead.stop()
	})
}

func TestOrderWithoutLeaderMayHaveTakenEffect(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		for _, n := range nodes[1:] {
			r.net.Hang(n.self)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		_, err := nodes[0].Order(ctx, Order{Kind: CordonNode, Node: nodes[1].self.ID})
		var failed *OrderError
		if !errors.As(err, &failed) || !failed.MayHaveTakenEffect || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want that it may have taken effect", err)
		}
		for _, n := range nodes[1:] {
			r.net.Resume(n.self)
		}
	})
}

// An owner that renews its session but never releases a shard first loses the session
// and then its shards. Afterwards it gets shards again.
func TestStuckMoveRevokesOwnersSession(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		lead := leader(nodes...)
		others := without(nodes, lead)
		owner, to := others[0], others[1]
		key := owner.ownShard()
		r.owners.ignoreReleases(owner.self.ID)
		began := time.Now()
		to.order(Order{Kind: MoveShard, Node: to.self.ID, Shard: key})
		r.await(testTimeout, "the shard runs at its new owner", func() bool {
			r.owners.check(nodes...)
			row := to.row(key.Shard)
			if row.State == placement.Moving {
				e, err := to.Explain(key)
				if err == nil && e.Row.State != placement.Moving {
					return false // it has ended since
				}
				if err != nil || e.Serving || e.Deadline.IsZero() || !strings.Contains(e.Why, "is moving from") {
					t.Fatalf("explanation got %+v, %v, want a move with a deadline", e, err)
				}
			}
			return row.State == placement.Running && row.Owner == to.self.ID
		})
		took := time.Since(began)
		if bound := DefaultMoveTimeout + 2*cluster.DefaultTiming().SessionTTL; took < DefaultMoveTimeout || took > bound {
			t.Errorf("it took %v, want between %v and %v", took, DefaultMoveTimeout, bound)
		}
		r.owners.ignoreReleases("")
		r.await(testTimeout, "the owner takes part again", func() bool { return served(nodes...) && owner.SessionValid() && owner.owns() > 0 })
	})
}

func TestExplainGivesReasonAndNextStep(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		lead := leader(nodes...)
		victim := without(nodes, lead)[0]
		other := without(nodes, lead)[1]
		key := victim.ownShard()
		e, err := lead.Explain(key)
		if err != nil || !e.Serving || e.Since.IsZero() || !strings.Contains(e.Next, "no move planned") {
			t.Errorf("a running shard got %+v, %v", e, err)
		}

		r.net.Hang(victim.self)
		r.await(testTimeout, "the leader misses it", func() bool {
			e, err = lead.Explain(key)
			return strings.Contains(e.Why, "does not answer")
		})
		if err != nil || e.Serving || e.Deadline.IsZero() {
			t.Errorf("a shard of a silent owner got %+v, %v", e, err)
		}

		r.net.Resume(victim.self)
		r.await(testTimeout, "it is served again", func() bool { e, err = lead.Explain(key); return err == nil && e.Serving })
		var unknown *placement.UnknownShardError
		if _, err := other.Explain(shard(testShards)); !errors.As(err, &unknown) {
			t.Errorf("got %v, want UnknownShardError", err)
		}

		p := other.Placement()
		if len(p.Nodes) != 3 || len(p.Types) != 1 || len(p.Types[0].Shards) != testShards || p.Leader != lead.self.ID {
			t.Errorf("placement got %+v", p)
		}
	})
}
