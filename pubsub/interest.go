package pubsub

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

// Unacknowledged announcements are retried with exponential backoff, starting at
// announceRetry and capped at announceRetryMax.
const (
	announceRetry    = 50 * time.Millisecond
	announceRetryMax = 2 * time.Second
)

// peer tracks a remote node: the topics it subscribes to, and how much of this node's
// subscriptions it has acknowledged. At most one announcement is in flight; changes
// made in the meantime are batched into the next one.
//
//	joined ──> all ──acknowledged──> changes ──acknowledged──> informed
//	            ▲                      │ failed, or the peer missed an announcement
//	            └──────── back-off ────┘
//
// A node without subscriptions sends no announcements, so it needs no connection.
//
// Guarded by PubSub.mu.
type peer struct {
	node member.Node
	// lane carries published messages; control carries announcements.
	lane, control remote.Lane

	// topics holds the hashes of the peer's topics as of version.
	topics  map[uint64]struct{}
	version uint64

	// If all is set, the next announcement contains every subscription. Otherwise it
	// contains only pending, where true marks an added topic and false a removed one.
	all         bool
	pending     map[uint64]bool
	sending     bool   // an announcement is in flight
	sentVersion uint64 // version of the last announcement
	retry       wait.Backoff
	retryAt     time.Time // when to retry a failed announcement
}

func (p *peer) isUpToDate() bool { return !p.all && !p.sending && len(p.pending) == 0 }

// TableReset implements sharding.TableObserver.
func (ps *PubSub) TableReset(t sharding.TableView) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	present := map[member.NodeID]struct{}{}
	for _, m := range t.Members {
		present[m.ID] = struct{}{}
		ps.updatePeer(m)
	}
	for id := range ps.peers {
		if _, ok := present[id]; !ok {
			ps.removePeer(id)
		}
	}
}

// TableChanged implements sharding.TableObserver.
func (ps *PubSub) TableChanged(d table.Delta) {
	if len(d.Members) == 0 {
		return
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, m := range d.Members {
		ps.updatePeer(m)
	}
}

// updatePeer adds or removes a peer based on its membership status. ps.mu must be held.
func (ps *PubSub) updatePeer(m member.Member) {
	if m.ID == ps.self.ID {
		return
	}
	if m.Status == member.Down || m.Status == member.Removed {
		ps.removePeer(m.ID)
		return
	}
	if ps.peers[m.ID] != nil || ps.stopped {
		return
	}
	ps.peers[m.ID] = &peer{
		node: m.Node, lane: ps.cfg.Transport.Lane(m.Node, remote.Data), control: ps.cfg.Transport.Lane(m.Node, remote.Control),
		topics: map[uint64]struct{}{}, all: len(ps.hashes) > 0, retry: wait.Backoff{Min: announceRetry, Max: announceRetryMax},
	}
	ps.wakeup.Notify()
}

func (ps *PubSub) removePeer(id member.NodeID) {
	p := ps.peers[id]
	if p == nil {
		return
	}
	delete(ps.peers, id)
	for h := range p.topics {
		ps.removeRemoteSubscriber(p, h)
	}
	ps.wakeSettled()
}

// recordInterest records that this node subscribed to a topic (on) or unsubscribed from it. ps.mu must be held.
func (ps *PubSub) recordInterest(name string, on bool) {
	h := hashOf(name)
	before := ps.hashes[h]
	if on {
		ps.hashes[h]++
		ps.adjustInterest(h, 1)
	} else {
		ps.hashes[h]--
		ps.adjustInterest(h, -1)
	}

	if ps.hashes[h] == 0 {
		delete(ps.hashes, h)
	}
	if (before > 0) == (ps.hashes[h] > 0) {
		return // another topic has the same hash
	}

	for _, p := range ps.peers {
		if p.pending == nil {
			p.pending = map[uint64]bool{}
		}
		if was, ok := p.pending[h]; ok && was != on {
			delete(p.pending, h) // the two changes cancel out
		} else {
			p.pending[h] = on
		}
	}
	ps.wakeup.Notify()
}

// announce sends an announcement to every peer that needs one. It returns the time of
// the next retry, or the zero time if none is scheduled.
func (ps *PubSub) announce(now time.Time) (next time.Time) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.peers {
		if p.sending || p.isUpToDate() {
			continue
		}
		if now.Before(p.retryAt) {
			if next.IsZero() || p.retryAt.Before(next) {
				next = p.retryAt
			}
			continue
		}

		a := announcement{all: p.all, version: p.sentVersion + 1, base: p.sentVersion}
		if p.all {
			for h := range ps.hashes {
				a.added = append(a.added, h)
			}
		} else {
			for h, on := range p.pending {
				if on {
					a.added = append(a.added, h)
				} else {
					a.removed = append(a.removed, h)
				}
			}
		}

		// The pending changes need not be kept, because a failure schedules a full announcement.
		p.sentVersion++
		p.all, p.pending, p.sending = false, nil, true
		err := p.control.Post(remote.Post{
			Service: service, Payload: encodeAnnounce(&a), Deadline: now.Add(ps.cfg.AnnounceTimeout),
			Done: func(reply []byte, err error) { ps.onAnnounceReply(p, err == nil && isAcknowledgment(reply)) },
		})
		if err != nil {
			p.scheduleFullAnnouncement(now)
			if next.IsZero() || p.retryAt.Before(next) {
				next = p.retryAt
			}
		}
	}
	return next
}

// onAnnounceReply handles the reply to an announcement.
func (ps *PubSub) onAnnounceReply(p *peer, ok bool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ok {
		p.sending, p.retryAt = false, time.Time{}
		p.retry.Reset()
	} else {
		p.scheduleFullAnnouncement(time.Now())
	}
	ps.wakeSettled()
	ps.wakeup.Notify()
}

// scheduleFullAnnouncement schedules a full announcement, because the peer may or may not have applied the last one.
func (p *peer) scheduleFullAnnouncement(now time.Time) {
	p.sending, p.all, p.pending = false, true, nil
	p.retryAt = now.Add(p.retry.Next())
}

// applyAnnouncement applies a peer's announcement. It returns false to request a full resend.
func (ps *PubSub) applyAnnouncement(from member.NodeID, in *message) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := ps.peers[from]
	if p == nil {
		return false // the sender is not in the membership table yet
	}

	a := &in.announcement
	switch {
	case a.all && a.version > p.version:
		// Convert the full set to a change, by finding the topics that it no longer lists.
		added := make(map[uint64]struct{}, len(a.added))
		for _, h := range a.added {
			added[h] = struct{}{}
		}
		for h := range p.topics {
			if _, ok := added[h]; !ok {
				a.removed = append(a.removed, h)
			}
		}
	case a.all || a.base != p.version:
		// The full set is outdated, or an earlier change is missing.
		return false
	}

	if len(p.topics)+len(a.added)-len(a.removed) > 2*MaxTopics {
		return false
	}

	p.version = a.version
	for _, h := range a.added {
		if _, ok := p.topics[h]; !ok {
			p.topics[h] = struct{}{}
			ps.remote[h] = append(ps.remote[h], p)
			ps.adjustInterest(h, 1)
		}
	}

	for _, h := range a.removed {
		if _, ok := p.topics[h]; ok {
			delete(p.topics, h)
			ps.removeRemoteSubscriber(p, h)
		}
	}
	return true
}

func (ps *PubSub) removeRemoteSubscriber(p *peer, h uint64) {
	ps.adjustInterest(h, -1)
	left := slices.DeleteFunc(ps.remote[h], func(q *peer) bool { return q == p })
	if len(left) == 0 {
		delete(ps.remote, h)
		return
	}
	ps.remote[h] = left
}

// wakeSettled wakes any goroutines blocked in AwaitSubscriptions. ps.mu must be held.
func (ps *PubSub) wakeSettled() {
	close(ps.settled)
	ps.settled = make(chan struct{})
}

// AwaitSubscriptions blocks until every peer has acknowledged this node's subscriptions. From then
// on, the peers forward newly published messages to this node.
//
// AwaitSubscriptions returns an error if ctx is done first, for example because a peer is
// unreachable. It returns [ErrStopped] if the node has shut down.
func (ps *PubSub) AwaitSubscriptions(ctx context.Context) error {
	for {
		ps.mu.RLock()
		settled, stopped := ps.settled, ps.stopped
		missing := 0
		for _, p := range ps.peers {
			if !p.isUpToDate() {
				missing++
			}
		}
		ps.mu.RUnlock()

		switch {
		case stopped:
			return ErrStopped
		case missing == 0:
			return nil
		}

		select {
		case <-settled:
		case <-ctx.Done():
			return fmt.Errorf("pubsub: %d members have not acknowledged: %w", missing, context.Cause(ctx))
		}
	}
}
