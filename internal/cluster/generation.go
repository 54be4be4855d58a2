package cluster

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// Claim is the content of the row that an [Arbiter] stores. It identifies the one
// generation of the cluster that is currently allowed to run.
type Claim = generation.Claim

// Arbiter prevents two clusters from running on the same store. It reads and writes a
// single row in that store, called the claim row. The row identifies the cluster's
// current generation, which changes each time the cluster is formed or recovers from
// losing its quorum. To start a new generation, a node must replace the row.
type Arbiter interface {
	// ReadClaim returns the row, or the zero Claim when there is none.
	ReadClaim(ctx context.Context) (Claim, error)
	// SwapClaim is an atomic compare-and-swap. If the row's version equals old, SwapClaim
	// replaces the row with next. It returns the row's content after the call, and
	// reports whether it replaced the row.
	SwapClaim(ctx context.Context, old uint64, next Claim) (row Claim, swapped bool, err error)
}

// Witness is an optional interface for an [Arbiter] whose store can prove that a process
// has exited (see journal.Witness). When the only node of a cluster is killed, that proof
// lets a new node take over immediately.
type Witness interface {
	// Attest acquires a lock that is held until this process exits. It returns the
	// lock's name, or "" if there is no lock.
	Attest() (lock string)
	// Ended reports whether every process that ever held the lock has definitely
	// exited.
	Ended(lock string) bool
}

// storeTimeout bounds one access to the claim row.
const storeTimeout = 2 * time.Second

// Form creates a new cluster with this node as its only member. It blocks until the node
// is Up and may run entities.
//
// Form returns [ErrClaimed] if the nodes of a previous cluster may still be running, or
// if another node formed the cluster first. The caller should then keep looking for that
// cluster and join it.
func (c *Cluster) Form(ctx context.Context) error { return c.form(ctx, false) }

// FormFirst is like [Cluster.Form], but is for a caller that knows that the cluster has
// never run before. It differs from Form only if Config.Arbiter is nil. In that case
// FormFirst trusts the caller, and does not wait for the sessions of a previous cluster
// to expire.
func (c *Cluster) FormFirst(ctx context.Context) error { return c.form(ctx, true) }

// form implements Form and FormFirst.
func (c *Cluster) form(ctx context.Context, first bool) error {
	if c.generation.Load() != 0 {
		return c.awaitUp(ctx)
	}
	// After a claim that it cannot use, this node would have to wait for that generation's sessions to expire.
	c.awaitRun(ctx)

	opts, err := c.claimGeneration(ctx)
	if err != nil {
		return err
	}
	if first && c.cfg.Arbiter == nil {
		opts.held = false
	}

	c.log.InfoContext(ctx, "forming a new generation", slog.String("cluster", c.cfg.Cluster), slog.Uint64("generation", opts.generation))
	if opts.held {
		c.log.InfoContext(ctx, "nodes of an earlier cluster may still be serving, waiting until their sessions have expired",
			slog.Duration("at_most", sessionTiming(c.cfg.Timing).ExpireAfter()))
	}
	opts.id, opts.lock = cmp.Or(c.ClusterID(), string(c.self.ID)), c.holdLock()
	if err := c.startFirst(ctx, opts); err != nil {
		return fmt.Errorf("cluster: form: %w", err)
	}
	return c.awaitUp(ctx)
}

// startFirst starts a generation with this node as the first voter.
func (c *Cluster) startFirst(ctx context.Context, opts startOptions) error {
	c.generationMu.Lock()
	defer c.generationMu.Unlock()
	if err := c.startInstance(opts); err != nil { //nolint:contextcheck // lives as long as Run
		return err
	}
	// The only voter need not wait for its own election timeout.
	return c.instance().transport.Campaign(ctx, c.self)
}

// claimGeneration claims the next generation for a new cluster. The result's field held is true if nodes of
// an earlier cluster, which this node cannot see, may still have sessions.
func (c *Cluster) claimGeneration(ctx context.Context) (startOptions, error) {
	// Without a store, nothing proves that earlier sessions have expired, so the table starts as held.
	if c.cfg.Arbiter == nil {
		return startOptions{generation: generation.Next(0, time.Now()), first: true, held: true}, nil
	}

	row, err := c.watchClaim(ctx)
	if err != nil {
		return startOptions{}, err
	}

	n := c.newcomer(row)
	decision := n.Decide()
	if decision == protocol.ProbeVoters {
		n.Voters = c.probeAll(ctx, row.Registered())
		decision = n.Decide()
	}

	switch decision {
	case protocol.Resume: // gives no lease, because the time of that write is unknown
		c.adoptClusterID(ctx, row.ID)
		return startOptions{generation: row.Generation, first: true, held: n.Held()}, nil
	case protocol.ClaimNext:
		if n.Held() && n.Voters == nil {
			c.log.WarnContext(ctx, "no leader has renewed the lease on the claim", slog.Uint64("generation", row.Generation), slog.Duration("lease", row.Lease))
		}
	case protocol.VotersRefuse:
		return startOptions{}, c.recordRefusingVoters(row)
	case protocol.ProbeVoters, protocol.VoterAlive, protocol.VotersSilent:
		err := c.checkVotersGone(ctx, n)
		if err != nil && n.Leased {
			err = fmt.Errorf("%w; its lease runs out in %v unless a leader renews it", err, n.Left.Round(time.Second))
		}
		if err != nil {
			return startOptions{}, err
		}
	}

	// The lease counts from before the write is sent, because other nodes may see the row before the reply arrives.
	next, sent := row.SuccessorAt(c.self, time.Now()), time.Now()
	next.Lease, next.Lossy = c.leaseDuration(), c.cfg.agreesToLossy()
	// The row may refer to this process's lock only if no node of an earlier generation can still have a session.
	if !n.Held() {
		next.Lock = c.holdLock()
	}
	if err := c.swapRow(ctx, row.Version, next); err != nil {
		return startOptions{}, err
	}
	return startOptions{generation: next.Generation, first: true, held: n.Held(), claimed: sent}, nil
}

// newcomer returns a non-member's view of the claim row.
func (c *Cluster) newcomer(row generation.Row) protocol.Newcomer {
	n := protocol.Newcomer{Self: c.self, Row: row, Ended: c.loneNodeEnded(row), Quiet: c.isSilenceConfirmed(row)}
	n.Left, n.Leased = c.leaseLeft(row)
	return n
}

// readRow reads the claim row.
func (c *Cluster) readRow(ctx context.Context) (generation.Row, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	have, err := c.cfg.Arbiter.ReadClaim(ctx)
	if err != nil {
		return generation.Row{}, fmt.Errorf("cluster: read the claim of cluster %q: %w", c.cfg.Cluster, err)
	}
	row, err := generation.Parse(have)
	if err != nil {
		return generation.Row{}, fmt.Errorf("cluster: %w", err)
	}
	return row, c.checkRowID(row)
}

// swapRow claims a generation for this node: it replaces version old of the claim row by next.
// ErrClaimed means that another node was faster.
func (c *Cluster) swapRow(ctx context.Context, old uint64, next generation.Row) error {
	try := func() (Claim, bool, error) {
		sctx, cancel := context.WithTimeout(ctx, storeTimeout)
		defer cancel()
		return c.cfg.Arbiter.SwapClaim(sctx, old, next.Claim())
	}
	stored, swapped, err := try()
	// After an error, the write may have succeeded or may still succeed. Without a
	// retry, this node could be registered as the voter of a generation that it
	// never forms, and its probe responses would prevent every other node from
	// forming one. Retrying the same swap resolves the outcome.
	for range protocol.ClaimTries - 1 {
		if err == nil || !wait.Sleep(ctx, protocol.ClaimPause) {
			break
		}
		stored, swapped, err = try()
	}
	if err != nil {
		return fmt.Errorf("cluster: claim generation %d of cluster %q: %w", next.Generation, c.cfg.Cluster, err)
	}

	// swapped is false if an earlier try has already written this node's row, so the stored row is checked too.
	got, err := generation.Parse(stored)
	if protocol.Claimed(c.self, next, got, swapped) {
		c.adoptClusterID(ctx, next.ID)
		return nil
	}
	if err == nil && got.Generation < next.Generation {
		return fmt.Errorf("%w: a leader of generation %d has written the claim meanwhile", ErrClaimed, got.Generation)
	}
	return fmt.Errorf("%w: %s claimed generation %d first", ErrClaimed, got.Owner, stored.Generation)
}

// checkVotersGone returns an error that explains why the row's generation may still be running, given the
// results of probing its voters. If Timing.Patience is set, voters that have been silent for that long count as
// dead, and it returns nil.
func (c *Cluster) checkVotersGone(ctx context.Context, n protocol.Newcomer) error {
	row := n.Row
	var silent []string
	for _, v := range row.Registered() {
		switch n.Voters[v.ID] {
		case protocol.Alive:
			return fmt.Errorf("%w: voter %s of generation %d answers", ErrClaimed, v, row.Generation)
		case protocol.Silent:
			silent = append(silent, v.String())
		case protocol.ProvedDead, protocol.Refuses:
		}
	}

	waiting := fmt.Errorf("%w: voters %s of generation %d neither answer nor are proved dead", ErrClaimed, strings.Join(silent, ", "), row.Generation)
	if c.cfg.Timing.Patience == 0 && row.Lease > 0 {
		return waiting
	}
	if c.cfg.Timing.Patience == 0 {
		return fmt.Errorf("%w: waiting for a response, or for proof that they have stopped; if you are sure that they have, set Timing.Patience", waiting)
	}

	// A new version of the row shows that some node is still writing it, so the wait restarts.
	c.mu.Lock()
	if c.presumeDeadAt.IsZero() || c.presumeDeadVersion != row.Version {
		c.presumeDeadAt, c.presumeDeadVersion = time.Now().Add(c.cfg.Timing.Patience), row.Version
	}
	left := time.Until(c.presumeDeadAt)
	c.mu.Unlock()
	if left > 0 {
		return fmt.Errorf("%w; waiting %v more", waiting, left.Round(time.Second))
	}
	c.log.WarnContext(ctx, "treating the earlier generation as dead without proof", slog.Uint64("generation", row.Generation), slog.Any("silent", silent))
	return nil
}

// probeEach probes nodes in parallel.
func (c *Cluster) probeEach(ctx context.Context, nodes []member.Node) map[member.NodeID]protocol.Evidence {
	answers := make([]protocol.Evidence, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			answers[i] = evidenceOf(0, c.probe(ctx, n, probeTimeout)).Weigh(!c.cfg.DistrustRefusals)
		})
	}
	wg.Wait()

	found := map[member.NodeID]protocol.Evidence{}
	for i, n := range nodes {
		found[n.ID] = answers[i]
	}
	return found
}

// probeAll probes nodes in parallel, and asks Config.Evidence about the nodes that do not respond.
func (c *Cluster) probeAll(ctx context.Context, nodes []member.Node) map[member.NodeID]protocol.Evidence {
	found := c.probeEach(ctx, nodes)

	var silent []member.Node
	for _, n := range nodes {
		if found[n.ID] == protocol.Silent || found[n.ID] == protocol.Refuses {
			silent = append(silent, n)
		}
	}
	for _, id := range c.findStopped(ctx, silent) {
		found[id] = protocol.ProvedDead
	}
	return found
}

// awaitUp waits until this node is Up and holds a session.
func (c *Cluster) awaitUp(ctx context.Context) error {
	err := c.awaitTable(ctx, func(t *table.Table) bool {
		m, ok := t.Member(c.self.ID)
		return ok && m.Status == member.Up
	})
	for err == nil && !c.session.valid() {
		if !wait.Sleep(ctx, 5*time.Millisecond) {
			err = ctx.Err()
		}
		err = cmp.Or(c.Err(), err)
	}
	if err != nil {
		return fmt.Errorf("cluster: wait until this node is up with a session: %w", err)
	}
	return nil
}

// awaitTable waits until cond holds for the table. It returns an error when ctx or the membership
// ends first.
func (c *Cluster) awaitTable(ctx context.Context, cond func(t *table.Table) bool) error {
	err := c.replica.Until(ctx, func(t *table.Table) bool { return c.Err() != nil || cond(t) })
	return cmp.Or(c.Err(), err)
}
