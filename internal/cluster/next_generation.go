package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// retireFrom retires this node from generation g, if it is still in that generation.
func (c *Cluster) retireFrom(ctx context.Context, g uint64) {
	c.generationMu.Lock()
	defer c.generationMu.Unlock()
	if c.generation.Load() == g {
		c.retire(ctx)
	}
}

// retire permanently removes this node from its generation and stops its Raft
// server. A valid session stays valid until it expires. The caller holds
// c.generationMu.
func (c *Cluster) retire(ctx context.Context) {
	in := c.instance()
	if in == nil {
		return
	}
	err := in.isolate()
	p := &promise{in: in, log: in.logPosition(c.replica.Index()), voters: in.voters()}
	c.replica.Read(func(*table.Table) {
		c.current.Store(nil)
		c.promised = p
	})
	c.leading.Store(nil)
	c.retiring.Go(func() {
		if err := errors.Join(err, in.shutdown()); err != nil {
			c.log.WarnContext(ctx, "raft server did not stop in order", slog.String("error", err.Error()))
		}
	})
	c.log.WarnContext(ctx, "left the generation for good, so that survivors can form the next one", slog.Uint64("generation", in.generation),
		slog.Uint64("log_term", p.log.Term), slog.Uint64("log_index", p.log.Index))
}

// formNext executes a Form effect, and returns its outcome as an event.
func (c *Cluster) formNext(ctx context.Context, e protocol.Form) protocol.Event {
	outcome, err := c.tryFormNext(ctx, e)
	if err != nil {
		c.log.WarnContext(ctx, "next generation was not formed", slog.String("error", err.Error()))
		return protocol.Formed{Ref: e.Ref, Outcome: outcome, Why: err.Error()}
	}
	return protocol.Formed{Ref: e.Ref, Outcome: outcome}
}

// tryFormNext claims the next generation and starts it from this node's log.
func (c *Cluster) tryFormNext(ctx context.Context, e protocol.Form) (protocol.Outcome, error) {
	var p *promise
	c.replica.Read(func(*table.Table) { p = c.promised })
	if p == nil || p.in.generation != c.generation.Load() {
		return protocol.Failed, fmt.Errorf("cluster: no promise was made in generation %d", c.generation.Load())
	}

	// Rebuild the table before claiming, so that a failure does not leave a claimed generation without a server.
	recovered, err := p.in.rebuildTable(c.replica)
	if err != nil {
		return protocol.Failed, err
	}

	recovered = protocol.MarkPredecessor(recovered, e, c.cfg.Arbiter != nil)
	opts := startOptions{generation: e.Next.Generation, first: true, recovered: &recovered, held: e.Held, absent: e.Absent, floor: e.Floor}
	c.log.WarnContext(ctx, "forming the next generation without the old quorum", slog.Uint64("generation", opts.generation), slog.Bool("lossy", e.Lossy),
		slog.String("reason", e.Reason), slog.Uint64("log_index", p.log.Index), slog.Uint64("table_index", recovered.Index))

	// ErrClaimed means that another node has written the row. After any other error, this node's write may have
	// succeeded.
	if c.cfg.Arbiter != nil {
		opts.claimed = e.First
		sctx, cancel := context.WithTimeout(ctx, 2*storeTimeout)
		defer cancel()
		if err := c.swapRow(sctx, e.Old, e.Next); errors.Is(err, ErrClaimed) {
			return protocol.Failed, err
		} else if err != nil {
			return protocol.Unknown, err
		}
	}

	if err := c.startFirst(ctx, opts); err != nil {
		return protocol.Failed, err
	}
	return protocol.Applied, nil
}

// followGeneration joins a newer generation that has this node as a member, and reports whether it did.
func (c *Cluster) followGeneration(ctx context.Context, step generation.Step) bool {
	c.generationMu.Lock()
	defer c.generationMu.Unlock()
	if c.generation.Load() >= step.Generation {
		return true // it follows that generation already
	}
	c.retire(ctx)
	c.log.WarnContext(ctx, "following a newer generation", slog.Uint64("generation", step.Generation), slog.String("leader", step.Leader.String()), slog.String("reason", step.Reason))
	if err := c.startInstance(startOptions{generation: step.Generation}); err != nil { //nolint:contextcheck // lives as long as Run
		c.log.WarnContext(ctx, "newer generation was not followed", slog.String("error", err.Error()))
		return false
	}
	c.replica.SetLeader(step.Leader, step.Term)
	c.renewNow()
	return true
}
