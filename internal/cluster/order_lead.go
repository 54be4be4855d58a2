package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/session"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// executeOrder executes an admin operation, or returns the reason for rejecting it.
func (l *leadership) executeOrder(ctx context.Context, req wire.Order) wire.OrderReply {
	refuse := func(format string, args ...any) wire.OrderReply {
		return wire.OrderReply{LeaderReply: wire.LeaderReply{Refusal: fmt.Sprintf(format, args...), Final: true}}
	}

	o := Order{Kind: OrderKind(req.Kind), Node: req.Node, Shard: req.Shard, DryRun: req.DryRun}
	if err := o.Validate(); err != nil {
		return refuse("%v", err)
	}
	if req.Generation != l.in.generation {
		return wire.OrderReply{LeaderReply: wire.LeaderReply{NotLeader: true, Refusal: fmt.Sprintf("generation %d is not %d", req.Generation, l.in.generation)}}
	}
	if o.Kind == DownNode {
		return l.orderDown(ctx, o)
	}

	var e orderEffect
	var snap *table.Snapshot
	l.c.replica.Read(func(t *table.Table) {
		e = effectOfOrder(t, l.placementInput(t, time.Now()), l.c.placementPolicy(), o)
		if e.cmd != nil {
			s := t.Snapshot()
			snap = &s
		}
	})
	switch {
	case e.refusal != "":
		return refuse("%s", e.refusal)
	case e.cmd == nil:
		return l.reportOrder(o, e)
	}

	// The consequences are computed before the commit: after it, some of them may
	// already have happened.
	reply := l.previewOrder(*snap, o, e)
	if o.DryRun || !reply.OK {
		return reply
	}

	delta, err := l.commit(e.cmd)
	if err != nil {
		if l.leadershipLost(err) {
			return wire.OrderReply{LeaderReply: wire.LeaderReply{NotLeader: true, Refusal: err.Error()}}
		}
		return refuse("%v", err)
	}

	reply.Index = delta.Index
	l.log.InfoContext(ctx, "order carried out", slog.String("order", string(o.Kind)), slog.Any("changes", e.changes))
	l.planNow()
	return reply
}

// orderEffect is an admin operation's change to the table.
type orderEffect struct {
	cmd     table.Command // nil if the table is already as ordered
	changes []string
	ops     []placement.Op // the placement operations in cmd
	refusal string
}

// effectOfOrder computes the effect of an admin operation without changing the
// table.
func effectOfOrder(t *table.Table, in placement.Input, policy placement.Policy, o Order) orderEffect {
	refuse := func(format string, args ...any) orderEffect {
		return orderEffect{refusal: fmt.Sprintf(format, args...)}
	}

	var m member.Member
	if node, _, _ := o.Kind.requiredFields(); node {
		var ok bool
		m, ok = t.Member(o.Node)
		if !ok {
			return refuse("%s is not a member: name one that is in the list of members", o.Node)
		}
		if m.Status == member.Down {
			return refuse("%s is down: it is being removed", m.Node)
		}
	}

	row, hasRow := t.Shards.Get(o.Shard)
	if _, shard, _ := o.Kind.requiredFields(); shard && !hasRow {
		return refuse("%v", &placement.UnknownShardError{Key: o.Shard})
	}

	switch o.Kind {
	case CordonNode, UncordonNode, DrainNode:
		return cordonEffect(t, in, o, m)
	case LeaveNode:
		switch {
		case m.Status == member.Leaving || m.Status == member.Exiting:
			return orderEffect{}
		case !othersCanTake(t, in, m.ID):
			return refuse("no other member could take the shards of %s: let one join or uncordon one first, or stop its process to end the cluster", m.Node)
		}
		return orderEffect{cmd: table.SetStatus{ID: m.ID, Status: member.Leaving}, changes: []string{fmt.Sprintf("%s leaves: its %d shards move, then it stops", m.Node, t.Shards.Owned(m.ID))}}
	case MoveShard:
		return moveEffect(t, in, o, m, row)
	case PinShard:
		if row.Pinned == m.ID {
			return orderEffect{}
		}
		if why := hostingRefusal(t, m, o.Shard.Type); why != "" {
			return refuse("%s", why)
		}
		return rowEffect(o.Shard, placement.Pin, m.ID, fmt.Sprintf("%s is pinned to %s", o.Shard, m.Node))
	case UnpinShard:
		if row.Pinned == "" {
			return orderEffect{}
		}
		return rowEffect(o.Shard, placement.Unpin, "", fmt.Sprintf("%s is not pinned to %s any more", o.Shard, row.Pinned))
	case CordonShard:
		if row.Cordoned {
			return orderEffect{}
		}
		return rowEffect(o.Shard, placement.CordonShard, "", fmt.Sprintf("%s is cordoned: it moves only when its owner leaves or dies", o.Shard))
	case UncordonShard:
		if !row.Cordoned {
			return orderEffect{}
		}
		return rowEffect(o.Shard, placement.UncordonShard, "", fmt.Sprintf("%s is not cordoned any more", o.Shard))
	case Rebalance:
		return rebalanceEffect(t, in, policy)
	case DownNode:
	}
	return refuse("order %q does not change the table", o.Kind)
}

// rowEffect returns the effect of changing one shard's row.
func rowEffect(key placement.Key, kind placement.OpKind, to member.NodeID, change string) orderEffect {
	ops := []placement.Op{{Kind: kind, Key: key, Node: to}}
	return orderEffect{cmd: table.Place{Ops: ops}, ops: ops, changes: []string{change}}
}

// cordonEffect returns the effect of changing a node's cordon.
func cordonEffect(t *table.Table, in placement.Input, o Order, m member.Member) orderEffect {
	have, owned := t.Cordon(m.ID), t.Shards.Owned(m.ID)
	want, change := placement.Open, fmt.Sprintf("%s may get shards again", m.Node)
	if o.Kind == CordonNode {
		want, change = placement.Cordoned, fmt.Sprintf("%s gets no new shards and keeps its %d", m.Node, owned)
	}
	if o.Kind == DrainNode {
		want, change = placement.Draining, fmt.Sprintf("%s gets no new shards and its %d move away", m.Node, owned)
	}

	switch {
	case have == want:
		return orderEffect{}
	case have == placement.Draining && want == placement.Cordoned:
		return orderEffect{refusal: fmt.Sprintf("%s is being drained, which includes a cordon: uncordon it first to stop that", m.Node)}
	case want != placement.Open && !othersCanTake(t, in, m.ID):
		return orderEffect{refusal: fmt.Sprintf("no other member can take shards, so no shard could move when its owner stops: uncordon another member before %s, or let one join", m.Node)}
	}
	return orderEffect{cmd: table.Cordon{ID: m.ID, Level: want}, changes: []string{change}}
}

// othersCanTake reports whether another member can get shards now.
func othersCanTake(t *table.Table, in placement.Input, id member.NodeID) bool {
	for _, m := range t.Members() {
		if m.ID != id && m.Status == member.Up && t.Cordon(m.ID) == placement.Open && (in.Suspended == nil || !in.Suspended(m.ID)) {
			return true
		}
	}
	return false
}

// hostingRefusal returns why a member can own no shard of a type, or "" if it can.
func hostingRefusal(t *table.Table, m member.Member, name string) string {
	role := t.Shards.Role(name)
	switch {
	case !m.HasRole(role):
		return fmt.Sprintf("%s does not have the role %q that owners of %q need: name a member that has it", m.Node, role, name)
	case !m.Hosts(name, role, len(t.Shards.Shards(name))):
		return fmt.Sprintf("%s does not host entity type %q, because its program lacks the type or only calls it: choose a member that hosts it", m.Node, name)
	}
	return ""
}

// moveEffect returns the effect of moving a shard.
func moveEffect(t *table.Table, in placement.Input, o Order, to member.Member, row placement.Shard) orderEffect {
	refuse := func(format string, args ...any) orderEffect {
		return orderEffect{refusal: fmt.Sprintf(format, args...)}
	}
	cannot := hostingRefusal(t, to, o.Shard.Type)
	switch {
	case row.State == placement.Running && row.Owner == to.ID,
		row.State == placement.Moving && row.To == to.ID:
		return orderEffect{}
	case row.State != placement.Running:
		return refuse("%s is %s: wait until it runs", o.Shard, row.State)
	case to.Status != member.Up:
		return refuse("%s is %s: name a member that is up", to.Node, to.Status)
	case cannot != "":
		return refuse("%s", cannot)
	case t.Cordon(to.ID) != placement.Open:
		return refuse("%s is %s: uncordon it first, or name another member", to.Node, t.Cordon(to.ID))
	case in.Suspended != nil && in.Suspended(to.ID):
		return refuse("%s is silent: name another member", to.Node)
	case in.Suspended != nil && in.Suspended(row.Owner):
		return refuse("the owner of %s is silent: it is reassigned when the owner's session has expired", o.Shard)
	case row.Pinned != "" && row.Pinned != to.ID:
		return refuse("%s is pinned to %s, so it would move back: unpin it first", o.Shard, row.Pinned)
	}

	ops := []placement.Op{{Kind: placement.OrderMove, Key: o.Shard, Node: to.ID, Epoch: row.Epoch}}
	return orderEffect{cmd: table.Place{Ops: ops}, ops: ops, changes: []string{fmt.Sprintf("%s moves from %s to %s", o.Shard, row.Owner, to.Node)}}
}

// rebalanceEffect releases manually moved shards and plans an even placement.
func rebalanceEffect(t *table.Table, in placement.Input, policy placement.Policy) orderEffect {
	var ops []placement.Op
	for _, name := range t.Shards.Types() {
		for i, row := range t.Shards.Shards(name) {
			if row.Ordered && row.State == placement.Running && len(ops) < placement.DefaultMaxOps {
				ops = append(ops, placement.Op{Kind: placement.Settle, Key: placement.Key{Type: name, Shard: i}})
			}
		}
	}
	var changes []string
	if len(ops) > 0 {
		changes = append(changes, fmt.Sprintf("%d shards that were moved by order may be moved again", len(ops)))
	}

	policy.Eager = true
	plan := placement.Plan(in, policy)
	for _, r := range plan.Reasons {
		if r.Action == placement.Wait {
			changes = append(changes, fmt.Sprintf("%s waits: %s", r.Type, r.Text))
		} else {
			changes = append(changes, fmt.Sprintf("%s: %s %d shards: %s", r.Type, r.Action, r.Shards, r.Text))
		}
	}

	ops = append(ops, plan.Ops...)
	if len(ops) == 0 {
		return orderEffect{changes: changes}
	}
	return orderEffect{cmd: table.Place{Ops: ops}, ops: ops, changes: changes}
}

// reportOrder describes an operation's effect and the resulting plan for the current
// table.
func (l *leadership) reportOrder(o Order, e orderEffect) wire.OrderReply {
	var reply wire.OrderReply
	l.c.replica.Read(func(t *table.Table) {
		reply = reportOn(t, l.placementInput(t, time.Now()), l.c.placementPolicy(), o, e)
	})
	return reply
}

// previewOrder applies the order to a copy of the table and reports the result.
func (l *leadership) previewOrder(s table.Snapshot, o Order, e orderEffect) wire.OrderReply {
	t, err := table.FromSnapshot(s)
	if err == nil {
		_, err = t.Apply(s.Index+1, e.cmd)
	}
	if err != nil {
		return wire.OrderReply{LeaderReply: wire.LeaderReply{Refusal: err.Error(), Final: true}}
	}
	var reply wire.OrderReply
	l.c.replica.Read(func(*table.Table) { reply = reportOn(t, l.placementInput(t, time.Now()), l.c.placementPolicy(), o, e) })
	reply.Index = s.Index
	return reply
}

// reportOn describes an operation's effect on t and the resulting plan.
func reportOn(t *table.Table, in placement.Input, policy placement.Policy, o Order, e orderEffect) wire.OrderReply {
	plan := placement.Plan(in, policy)
	reply := wire.OrderReply{
		LeaderReply: wire.LeaderReply{OK: true}, Index: t.Index, Changes: e.changes,
		Ops: slices.Concat(e.ops, plan.Ops), Reasons: plan.Reasons,
	}
	if m, ok := t.Member(o.Node); ok {
		reply.Members = append(reply.Members, m)
	}
	return reply
}

// orderDown downs a member that may be alive. Its session is revoked and has to expire before its
// shards move. That takes about one session TTL, during which the caller retries the order.
func (l *leadership) orderDown(ctx context.Context, o Order) wire.OrderReply {
	refuse := func(format string, args ...any) wire.OrderReply {
		return wire.OrderReply{LeaderReply: wire.LeaderReply{Refusal: fmt.Sprintf(format, args...), Final: true}}
	}

	m, ok := l.c.View().Find(o.Node)
	revoking := false
	l.read(func(*protocol.Facts) { revoking = l.machine.Book().Causes(o.Node)&session.Ordered != 0 })
	switch {
	case !ok || m.Status == member.Down:
		// Not an error: this operation may just have succeeded.
		return l.reportOrder(o, orderEffect{changes: []string{fmt.Sprintf("%s is not a member any more", o.Node)}})
	case revoking:
		return wire.OrderReply{LeaderReply: wire.LeaderReply{Refusal: fmt.Sprintf("the session of %s is being revoked", m.Node)}, Again: true}
	}

	if !o.DryRun && m.ID != l.c.self.ID {
		if why := l.beginDown(ctx, m); why != "" {
			return refuse("%s", why)
		}
		return wire.OrderReply{LeaderReply: wire.LeaderReply{Refusal: fmt.Sprintf("the session of %s is being revoked", m.Node)}, Again: true}
	}

	// Two cases remain: a dry run, and an operation that downs the leader itself.
	var why string
	l.read(func(f *protocol.Facts) { why = l.machine.WhyNotDown(f, m) })
	if why != "" {
		return refuse("%s", why)
	}

	e := orderEffect{changes: []string{fmt.Sprintf("the session of %s is revoked, its shards move, and it is downed", m.Node)}}
	if o.DryRun {
		var snap table.Snapshot
		l.c.replica.Read(func(t *table.Table) { snap = t.Snapshot() })
		e.cmd = table.SetStatus{ID: m.ID, Status: member.Down}
		return l.previewOrder(snap, o, e)
	}

	// A leader cannot expire its own session, so another node has to lead first.
	if !l.stepDown(ctx, "ordered down") {
		return wire.OrderReply{LeaderReply: wire.LeaderReply{Refusal: fmt.Sprintf("%s leads, and no other voter can lead in its place yet", m.Node)}}
	}
	return wire.OrderReply{LeaderReply: wire.LeaderReply{NotLeader: true}}
}

// beginDown revokes a member's session, or returns why it must not.
func (l *leadership) beginDown(ctx context.Context, m member.Member) (why string) {
	l.read(func(f *protocol.Facts) { why = l.machine.OrderDown(f, m) })
	if why == "" {
		l.log.WarnContext(ctx, "session revoked: the member was ordered down", slog.String("member", m.String()))
		l.planNow()
	}
	return why
}
