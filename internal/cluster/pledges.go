package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// This file exchanges the pledges that protocol.Pledges describes.

const (
	// renewPledgeAfter is the age at which a pledge is renewed, so that steady traffic never waits for one.
	renewPledgeAfter = protocol.PledgeFor * 6 / 10
	// idleRenewals is the number of renewals after the last call.
	idleRenewals = 5
	// askNextAfter is the initial wait for a pledge before another member is asked.
	askNextAfter = 10 * time.Millisecond
)

// pledges holds the pledges that this node has given and received.
type pledges struct {
	base   time.Time
	asked  atomic.Int64 // when the latest received pledge was requested, in nanoseconds after base
	used   atomic.Bool  // a call has started since the last renewal
	wanted wait.Signal

	mu        sync.Mutex
	book      *protocol.Pledges
	received  chan struct{} // closed and replaced whenever a pledge arrives
	guarantor member.NodeID // the member that replied first last time
}

func newPledges(cfg Config) *pledges {
	return &pledges{
		base: time.Now().Add(-protocol.PledgeFor), wanted: wait.NewSignal(),
		book: protocol.NewPledges(cfg.Self.ID, cfg.Timing.SessionTTL), received: make(chan struct{}),
	}
}

func (p *pledges) lastAsked() time.Time { return p.base.Add(time.Duration(p.asked.Load())) }

// markUsed keeps the renewals going. It usually only reads, so that processors do not contend.
func (p *pledges) markUsed() {
	if !p.used.Load() {
		p.used.Store(true)
	}
}

// coversNow is a cheaper protocol.PledgeCovers for the current time.
func (p *pledges) coversNow() bool {
	return time.Since(p.base)-time.Duration(p.asked.Load()) < protocol.PledgeFor
}

// nextArrival returns a channel that is closed when the next pledge arrives.
func (p *pledges) nextArrival() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.received
}

// AwaitPledge blocks until it is certain that the other members had not taken this node for
// crashed when the call was made, or until this node has no session. It takes one round trip
// after an idle period, and otherwise returns immediately.
func (c *Cluster) AwaitPledge() {
	p := c.pledges
	p.markUsed()
	if c.cfg.DistrustRefusals || p.coversNow() || !c.needsPledge() {
		return
	}

	for turn := time.Now(); ; {
		arrival := p.nextArrival()
		if protocol.PledgeCovers(p.lastAsked(), turn) || !c.session.valid() || !c.needsPledge() {
			return
		}

		p.markUsed()
		p.wanted.Notify()
		select {
		case <-arrival:
		case <-time.After(protocol.PledgeFor): // the session or the members may have changed
		}
	}
}

// Overlap returns how long a node that was taken for crashed may still run work that needs no
// calls. Such work must not start on this node before then.
func (c *Cluster) Overlap() time.Duration { return c.overlapAmong(c.View().Members) }

func (c *Cluster) overlapAmong(members []member.Member) time.Duration {
	c.pledges.mu.Lock()
	defer c.pledges.mu.Unlock()
	return c.pledges.book.Overlap(time.Now(), c.generation.Load(), members)
}

func (c *Cluster) inheritOverlap(overlap time.Duration) {
	c.pledges.mu.Lock()
	defer c.pledges.mu.Unlock()
	c.pledges.book.Inherit(time.Now(), overlap)
}

func (c *Cluster) needsPledge() bool {
	members := c.View().Members
	if !protocol.NeedsPledge(c.self.ID, members, false, nil) { // spares small clusters the rest
		return false
	}

	var servers []voters.Server
	if l := c.leading.Load(); l != nil {
		servers = l.in.Servers()
	}
	return protocol.NeedsPledge(c.self.ID, members, len(servers) > 0, servers)
}

// renewPledges keeps a pledge current while calls arrive, until ctx is done. A timer drives the renewals, because waking
// this goroutine would add to the latency of a call.
func (c *Cluster) renewPledges(ctx context.Context) {
	p := c.pledges
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.wanted:
		}

		for left := 0; ctx.Err() == nil && c.session.valid() && c.needsPledge(); left-- {
			if p.used.Swap(false) {
				left = idleRenewals
			}
			if left == 0 {
				break
			}

			c.obtainPledge(ctx)
			wait.Sleep(ctx, time.Until(p.lastAsked().Add(renewPledgeAfter)))
		}
	}
}

// obtainPledge asks one member after the other until a pledge arrives, or none is needed.
func (c *Cluster) obtainPledge(ctx context.Context) {
	p := c.pledges
	arrival, retry := p.nextArrival(), wait.Backoff{Min: askNextAfter, Max: protocol.PledgeFor}
	for i := 0; c.session.valid() && c.needsPledge(); i++ {
		members := c.View().Members
		p.mu.Lock()
		guarantors := p.book.Guarantors(time.Now(), members, p.guarantor)
		p.mu.Unlock()
		if len(guarantors) > 0 {
			//nolint:contextcheck // spawn provides the context
			c.spawn(func(ctx context.Context) { c.askPledge(ctx, guarantors[i%len(guarantors)], arrival) })
		}

		select {
		case <-arrival:
			return
		case <-ctx.Done():
			return
		case <-time.After(retry.Next()):
		}
	}
}

// askPledge asks one member for a pledge. round is the result of nextArrival before the first member was asked.
func (c *Cluster) askPledge(ctx context.Context, to member.Node, round <-chan struct{}) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.SessionTTL)
	defer cancel()

	p := c.pledges
	asked := time.Since(p.base)
	// Release 14 nodes: they make no pledges, but do not confirm a crash while the connection of this request is open.
	if _, err := c.transport.Ask(ctx, to, servicePledge, nil); err != nil && remote.AsError(err).Code != remote.CodeNoService {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.received == round {
		p.guarantor = to.ID
	}
	p.asked.Store(max(p.asked.Load(), int64(asked)))
	close(p.received)
	p.received = make(chan struct{})
}

// onPledge serves askPledge.
func (c *Cluster) onPledge(m remote.Message) {
	members := c.View().Members
	c.pledges.mu.Lock()
	given := c.pledges.book.Give(time.Now(), m.From.ID, members, c.session.valid())
	c.pledges.mu.Unlock()

	if !given {
		m.Reply(nil, &remote.Error{Code: remote.CodeHandler, Text: "this member has no session, or has reported refused connections"})
		return
	}
	m.Reply(nil, nil)
}

// outwaitPledge records that a node has refused a probe, and waits until any pledge to it has expired. It returns false
// if ctx is done first.
func (c *Cluster) outwaitPledge(ctx context.Context, id member.NodeID) bool {
	members := c.View().Members
	c.pledges.mu.Lock()
	left := c.pledges.book.Report(time.Now(), id, c.generation.Load(), members)
	c.pledges.mu.Unlock()
	return left == 0 || wait.Sleep(ctx, left)
}
