package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/internal/wire"
)

const (
	// pushEntries is the maximum number of entries in one push.
	pushEntries = 256
	// pushTimeout limits the wait for the reply to one push.
	pushTimeout = 2 * time.Second
	// pushPause is the interval between pushes to a member while the table keeps changing, so that consecutive
	// changes are sent together. After a quiet time, pushBurst pushes are sent immediately, because calls
	// are waiting for the last change of a failover or a move.
	pushPause = 5 * time.Millisecond
	pushBurst = 4
	// pushIdle is how often an up-to-date member gets an empty push, so that it knows
	// who leads.
	pushIdle = time.Second
	// pushAfterRemoval is how long pushes to a removed member continue, so that it learns of its
	// removal.
	pushAfterRemoval = time.Second
)

// pushAll keeps every member's table up to date until ctx is done.
func (l *leadership) pushAll(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	cancels := map[protocol.Membership]context.CancelFunc{}

	for {
		changed := l.c.replica.Changed()
		present := map[protocol.Membership]bool{}
		for _, m := range protocol.Followers(l.c.View().Members, l.c.self.ID) {
			// The key includes JoinedAt, so that a node that is removed and joins again gets a new goroutine.
			membership := protocol.Membership{ID: m.ID, JoinedAt: m.JoinedAt}
			present[membership] = true
			if cancels[membership] != nil {
				continue
			}

			mctx, cancel := context.WithCancel(ctx)
			cancels[membership] = cancel
			to := m.Node
			l.pushing.Add(1)
			l.step(protocol.Pushing{Membership: membership})
			wg.Go(func() {
				defer l.pushing.Add(-1)
				defer cancel()
				l.pushTo(mctx, to)
			})
		}

		// Keep pushing to a removed member for a while, so that it learns of its removal.
		for membership, cancel := range cancels {
			if !present[membership] {
				stop := context.AfterFunc(ctx, cancel)
				time.AfterFunc(pushAfterRemoval, func() { stop(); cancel() })
				delete(cancels, membership)
			}
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// pushTo keeps one member's table up to date. It sends one push at a time, each
// starting at the index that the member reported.
func (l *leadership) pushTo(ctx context.Context, to member.Node) {
	applied := l.c.replica.Index() // so the first push is empty, and returns the member's index
	retry := wait.Backoff{Min: 10 * time.Millisecond, Max: 200 * time.Millisecond}
	var next time.Time // the earliest time for a push with entries
	var loggedAt time.Time
	for ctx.Err() == nil {
		// Wait for more changes to send together, unless there are already enough to fill a push.
		index := l.c.replica.Index()
		behind := index - min(applied, index)
		if 0 < behind && behind < pushEntries && !wait.Sleep(ctx, time.Until(next)) {
			return
		}

		changed := l.c.replica.Changed()
		if applied < l.c.replica.Index() {
			// Idle time earns credit for a burst of pushes without a pause.
			credit := min(max(time.Since(next), 0), (pushBurst-1)*pushPause)
			next = time.Now().Add(pushPause - credit)
		}

		at, err := l.pushOnce(ctx, to, applied)
		if err != nil {
			l.log.DebugContext(ctx, "push failed", slog.String("member", to.String()), slog.String("error", err.Error()))
			if isOversized(err) && time.Since(loggedAt) >= oversizedLogInterval {
				loggedAt = time.Now()
				l.logOversizedTable(ctx, to, err)
			}
			if notSent(err) {
				l.c.suspect(to)
			}
			if !wait.Sleep(ctx, retry.Next()) {
				return
			}
			continue
		}

		retry.Reset()
		applied = at
		// Check the membership before the index. If the member is missing, the index then includes its removal.
		_, present := l.c.View().Find(to.ID)
		if applied < l.c.replica.Index() {
			continue
		}
		if !present {
			return // the removed member has its removal in its table
		}

		select {
		case <-changed:
		case <-time.After(pushIdle):
		case <-ctx.Done():
		}
	}
}

// pushOnce sends one push and returns the index that the member has reached.
func (l *leadership) pushOnce(ctx context.Context, to member.Node, applied uint64) (uint64, error) {
	prev, entries, snap := l.c.replica.Since(applied, pushEntries)
	payload, err := wire.EncodePush(wire.Push{
		Generation: l.in.generation, Term: l.term, Leader: l.c.self, Prev: prev, Entries: entries, Table: snap,
	})
	if err != nil {
		return 0, err
	}

	actx, cancel := context.WithTimeout(ctx, pushTimeout)
	defer cancel()
	raw, err := l.c.transport.Ask(actx, to, servicePush, payload)
	if err != nil {
		return 0, err
	}

	reply, err := wire.DecodePushReply(raw)
	if err == nil && reply.Refusal != "" {
		err = &RefusedError{Reason: reply.Refusal}
	}
	return reply.Applied, err
}

// onPush applies a push of the leader.
func (c *Cluster) onPush(m remote.Message) {
	p, err := wire.DecodePush(m.Payload)
	if err != nil {
		m.Reply(nil, &remote.Error{Code: remote.CodeMalformed, Text: err.Error()})
		return
	}

	if reason := c.pushRefusal(m.From, p); reason != "" {
		c.logRefusedPush(m.From, p, reason)
		m.Reply(wire.EncodePushReply(wire.PushReply{Refusal: reason}))
		return
	}

	if p.Leader.ID != "" {
		before := c.replica.Leader().Node
		c.replica.SetLeader(p.Leader, p.Term)
		if before != p.Leader {
			c.renewWith(p.Leader.ID)
		}
	}

	applied, err := c.replica.Push(p)
	if err != nil {
		c.log.Warn("push was not applied", slog.String("from", m.From.String()), slog.String("error", err.Error()))
		m.Reply(nil, &remote.Error{Code: remote.CodeMalformed, Text: err.Error()})
		return
	}

	m.Reply(wire.EncodePushReply(wire.PushReply{Applied: applied}))
	if c.exiting.Load() && c.notInTable() {
		c.markRemoved()
	}
}

// pushRefusal returns why a node may not change this node's table, or "" if it may. Only the
// leader of this node's generation may, and only until this node knows a leader of a later term.
func (c *Cluster) pushRefusal(from member.Node, p wire.Push) string {
	// A node that has left its generation rebuilds the table from its own log.
	if g := c.generation.Load(); p.Generation != g || g == 0 || c.instance() == nil {
		return fmt.Sprintf("%s does not take part in generation %d any more, or not yet: its own is %d", c.self, p.Generation, g)
	}
	if p.Leader.ID != "" && p.Leader.ID != from.ID {
		return fmt.Sprintf("%s is not the leader %s in whose name it speaks", from, p.Leader)
	}
	if later := c.replica.Leader(); p.Term < later.Term {
		return fmt.Sprintf("%s led in term %d, and %s leads in term %d", from, p.Term, later.Node, later.Term)
	}
	return ""
}

// logRefusedPush logs a refused push, once for each sender, term and reason.
func (c *Cluster) logRefusedPush(from member.Node, p wire.Push, reason string) {
	this := refusedPush{from.ID, p.Generation, p.Term, reason}
	if last := c.refusedPush.Swap(&this); last == nil || *last != this {
		c.log.Info("push refused", slog.String("from", from.String()), slog.Uint64("generation", p.Generation), slog.Uint64("term", p.Term), slog.String("reason", reason))
	}
}

// refusedPush identifies a rejected push in the log.
type refusedPush struct {
	from             member.NodeID
	generation, term uint64
	reason           string
}

// notInTable reports whether the table of a generation does not contain this node.
func (c *Cluster) notInTable() (gone bool) {
	c.replica.Read(func(t *table.Table) { gone = protocol.Leaves(t, c.self.ID) == protocol.HasLeft })
	return gone
}
