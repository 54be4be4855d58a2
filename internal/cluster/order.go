package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// OrderKind is the kind of an admin operation. Its values are part of the wire
// format.
type OrderKind string

// Kinds of order.
const (
	// CordonNode stops assigning shards to the node. The node keeps its current
	// shards.
	CordonNode OrderKind = "cordon-node"
	// UncordonNode reverts CordonNode or DrainNode.
	UncordonNode OrderKind = "uncordon-node"
	// DrainNode stops assigning shards to the node and moves its shards to other
	// members. The node stays Up.
	DrainNode OrderKind = "drain-node"
	// CordonShard keeps the shard where it is until its owner leaves or dies.
	CordonShard OrderKind = "cordon-shard"
	// UncordonShard reverts CordonShard.
	UncordonShard OrderKind = "uncordon-shard"
	// LeaveNode makes the node move its shards away, leave the cluster and stop.
	LeaveNode OrderKind = "leave-node"
	// DownNode revokes the node's session, moves its shards and stops it.
	DownNode OrderKind = "down-node"
	// MoveShard moves a shard to a given node once. Automatic balancing then leaves the
	// shard on that node, until the node leaves or dies or an operator requests a
	// Rebalance.
	MoveShard OrderKind = "move-shard"
	// PinShard assigns a shard to a node whenever that node is available.
	PinShard OrderKind = "pin-shard"
	// UnpinShard reverts PinShard.
	UnpinShard OrderKind = "unpin-shard"
	// Rebalance evens out the load across the members immediately, and corrects even
	// small imbalances. It also lets automatic balancing move the shards that were placed
	// with MoveShard.
	Rebalance OrderKind = "rebalance"
)

// OrderKinds returns all kinds.
func OrderKinds() []OrderKind {
	return []OrderKind{CordonNode, UncordonNode, DrainNode, CordonShard, UncordonShard, LeaveNode, DownNode, MoveShard, PinShard, UnpinShard, Rebalance}
}

// requiredFields reports whether this kind requires a node and a shard, and whether the
// kind is known.
func (k OrderKind) requiredFields() (node, shard, known bool) {
	switch k {
	case CordonNode, UncordonNode, DrainNode, LeaveNode, DownNode:
		return true, false, true
	case CordonShard, UncordonShard, UnpinShard:
		return false, true, true
	case MoveShard, PinShard:
		return true, true, true
	case Rebalance:
		return false, false, true
	}
	return false, false, false
}

// Order is an admin operation, such as draining a node or moving a shard.
type Order struct {
	Kind OrderKind
	// Node is the affected member. For MoveShard and PinShard it is the destination.
	Node member.NodeID
	// Shard is the affected shard.
	Shard placement.Key
	// DryRun reports the operation's effect without applying it.
	DryRun bool
}

// Validate checks o and returns all problems as one joined error.
func (o Order) Validate() error {
	node, shard, known := o.Kind.requiredFields()
	if !known {
		return fmt.Errorf("order %q is unknown: known are %v", string(o.Kind), OrderKinds())
	}
	var errs []error
	switch {
	case node && o.Node == "":
		errs = append(errs, fmt.Errorf("order %s needs a node: name one of the members", o.Kind))
	case !node && o.Node != "":
		errs = append(errs, fmt.Errorf("order %s takes no node, and %q was given", o.Kind, string(o.Node)))
	}

	switch {
	case shard && (o.Shard.Type == "" || o.Shard.Shard < 0 || o.Shard.Shard >= placement.MaxShards):
		errs = append(errs, fmt.Errorf("order %s needs a shard with an entity type and a number; got %s", o.Kind, o.Shard))
	case !shard && o.Shard != placement.Key{}:
		errs = append(errs, fmt.Errorf("order %s takes no shard, and %s was given", o.Kind, o.Shard))
	}
	return errors.Join(errs...)
}

// OrderReport describes the effect of an admin operation, or its predicted effect
// with DryRun.
type OrderReport struct {
	// Index is the version of the cluster's table that includes the operation. In a dry
	// run, it is the version on which the plan is based.
	Index uint64
	// Changes describes the changes in words. It is empty when there was nothing to
	// change.
	Changes []string
	// Ops lists the changes to shard placement. It includes both the direct changes and
	// the planned consequences, such as the shard moves that follow a drain. The leader
	// applies the planned changes afterwards.
	Ops []placement.Op
	// Reasons explains the plan.
	Reasons []placement.Reason
	// Members are the changed members in their new state.
	Members []member.Member
}

// OrderError is returned when an admin operation fails or its outcome is unknown.
type OrderError struct {
	Order Order
	// Reason describes the cause and the remedy.
	Reason string
	// MayHaveTakenEffect means that the outcome is unknown. Admin operations are
	// idempotent, so it is safe to retry.
	MayHaveTakenEffect bool
	// Err is the cause, if there is one: a context's error, or ErrNotRunning.
	Err error
}

// Error implements error.
func (e *OrderError) Error() string {
	text := fmt.Sprintf("cluster: order %s: %s", e.Order.Kind, e.Reason)
	if e.MayHaveTakenEffect {
		text += "; it may have taken effect, and is safe to repeat"
	}
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

// Unwrap returns the cause.
func (e *OrderError) Unwrap() error { return e.Err }

// DefaultOrderTimeout is the timeout of an admin operation whose context has no
// deadline.
const DefaultOrderTimeout = 30 * time.Second

// Order asks the leader to execute an admin operation, such as draining a node. It
// returns once the leader has committed the operation, and reports what changed.
// Follow-up work, such as moving the shards of a drained node, continues in the
// background.
//
// Order may be called on any node. It retries until a leader replies or ctx is done. If
// ctx has no deadline, Order gives up after [DefaultOrderTimeout]. Every error is an
// [*OrderError].
func (c *Cluster) Order(ctx context.Context, o Order) (OrderReport, error) {
	if err := o.Validate(); err != nil {
		return OrderReport{}, &OrderError{Order: o, Reason: err.Error()}
	}
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, DefaultOrderTimeout)
		defer cancel()
	}

	attempt := orderAttempt{order: o, wait: 10 * time.Millisecond, lastErr: errNotLeader}
	for {
		reply, sent, err := c.orderOnce(ctx, o)
		// Once any attempt may have been executed, a later timeout cannot report that nothing has changed.
		attempt.sent = attempt.sent || (sent && !o.DryRun)
		switch {
		case err != nil:
			attempt.lastErr = err
		case reply.OK:
			c.awaitIndex(ctx, reply.Index, time.Second) // the caller then sees the effect of its order here
			return OrderReport{Index: reply.Index, Changes: reply.Changes, Ops: reply.Ops, Reasons: reply.Reasons, Members: reply.Members}, nil
		case reply.Again:
			attempt.lastErr, attempt.wait, attempt.sent = errors.New(reply.Refusal), 50*time.Millisecond, true
		case reply.NotLeader:
			c.learnLeader(reply.LeaderReply)
			attempt.lastErr = errNotLeader
		case reply.Final:
			return OrderReport{}, &OrderError{Order: o, Reason: reply.Refusal}
		default:
			attempt.lastErr = errors.New(reply.Refusal)
		}

		if err := attempt.awaitRetry(ctx, c); err != nil {
			return OrderReport{}, err
		}
	}
}

// awaitIndex waits until this node's table has reached an index, and reports whether it has within
// the given time.
func (c *Cluster) awaitIndex(ctx context.Context, index uint64, within time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return c.replica.Until(ctx, func(t *table.Table) bool { return t.Index >= index }) == nil
}

// orderAttempt is the state of the retries of one order.
type orderAttempt struct {
	order   Order
	wait    time.Duration
	lastErr error
	sent    bool // a leader may have executed it
}

// awaitRetry waits before the next attempt. It returns an error if there should be no
// more attempts.
func (a *orderAttempt) awaitRetry(ctx context.Context, c *Cluster) error {
	select {
	case <-time.After(a.wait):
		a.wait = min(2*a.wait, 200*time.Millisecond)
		return nil
	case <-c.membershipOver:
		return &OrderError{Order: a.order, Reason: "this node's membership ended: ask another node", MayHaveTakenEffect: a.sent, Err: fmt.Errorf("%w: %w", ErrNotRunning, c.endReason)}
	case <-ctx.Done():
		return &OrderError{
			Order: a.order, Reason: fmt.Sprintf("no leader executed it in time (last reply: %v)", a.lastErr), MayHaveTakenEffect: a.sent, Err: ctx.Err(),
		}
	}
}

// orderOnce tries the operation once. sent means that it may have been executed
// even though there was no conclusive reply.
func (c *Cluster) orderOnce(ctx context.Context, o Order) (reply wire.OrderReply, sent bool, err error) {
	g := c.generation.Load()
	if g == 0 {
		return wire.OrderReply{}, false, ErrNotRunning
	}
	req := wire.Order{Generation: g, Kind: string(o.Kind), Node: o.Node, Shard: o.Shard, DryRun: o.DryRun}
	actx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if l := c.leading.Load(); l != nil {
		reply = l.executeOrder(actx, req)
		return reply, !reply.OK && !reply.Final, nil
	}

	payload, err := wire.EncodeOrder(req)
	if err != nil {
		return wire.OrderReply{}, false, err
	}
	raw, err := c.askLeaderRaw(actx, serviceOrder, payload)
	if err != nil {
		return wire.OrderReply{}, !notSent(err), err
	}
	reply, err = wire.DecodeOrderReply(raw)
	return reply, err != nil || (reply.Refusal != "" && !reply.Final), err
}
