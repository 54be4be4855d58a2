// Package wakeup notifies projections on other nodes of appended events, so that they do not have
// to wait for their next poll.
//
// A node subscribes to a pubsub topic for each entity type of which it follows a slice. A node that
// appends events publishes the set of changed slices as a bit mask. It does so immediately after an
// idle period, and otherwise merges appends into one message per interval. Without appends there
// are no messages and no timers.
//
// Notifications are only hints. If one is lost, or the writer runs a release that sends none, the
// projection finds the events with its next poll. Projections also read after a member has left or a
// shard of their type has moved, because a node may have stopped before it sent a notification.
//
// If the store is expensive to poll, each node announces that it sends notifications. Projections
// poll only rarely once all hosts of their entity type have done so.
package wakeup

import (
	"context"
	"math/bits"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/pubsub"
)

const (
	topicPrefix = "holdfast/appended/"
	// The interval between a node's messages for one type is minInterval, or perPeer times the number
	// of other nodes if that is longer. A subscriber therefore receives at most about 1,000 messages
	// per second and type, regardless of the cluster's size.
	minInterval = 10 * time.Millisecond
	perPeer     = time.Millisecond
	// The interval is also at least perSlice for each slice in the previous message, which limits the
	// reads that a busy node causes to 200 per second. Busy slices are polled often enough anyway.
	perSlice = 5 * time.Millisecond
	// recountAfter is how long the number of nodes is cached.
	recountAfter = 10 * time.Second
)

// message reports that events have been appended.
type message struct {
	// From identifies the sender, which has already notified its own projections.
	From uint64 `json:"from"`
	// Slices has one bit for each slice.
	Slices uint64 `json:"slices"`
}

func topic(entityType string) pubsub.Topic[message] {
	return pubsub.NewTopic[message](topicPrefix + entityType)
}

// Relay sends and receives the notifications of one node. It implements bell.Relay.
type Relay struct {
	ps      *pubsub.PubSub
	id      uint64
	ring    func(journal.Slice)
	recheck func(entityType string)

	// members returns the cluster's members. changed is notified when they or their shards have changed.
	members func() []member.Member
	changed wait.Signal
	// down has the members that are down but not yet removed. Only the table's goroutine uses it.
	down map[member.NodeID]bool

	// outboxes maps entity types to *outbox. due is notified when an outbox is no longer empty.
	outboxes sync.Map
	due      wait.Signal

	mu      sync.Mutex
	inboxes map[string]*inbox
}

// outbox collects the changed slices of a type.
type outbox struct {
	topic  pubsub.Topic[message]
	slices atomic.Uint64
	// notBefore is the earliest time of the next message. Only Run uses it.
	notBefore time.Time
}

// inbox is the subscription that the listeners of a type share.
type inbox struct {
	listeners int
	close     func()
	rechecks  series
}

// New returns a Relay that calls ring for each slice to which another node has appended, and recheck
// for each type whose notifications may have been lost. Neither function may block. The caller must
// register the Relay as an observer of the cluster's table.
func New(ps *pubsub.PubSub, ring func(journal.Slice), recheck func(entityType string), members func() []member.Member) *Relay {
	return &Relay{
		ps: ps, id: rand.Uint64(), ring: ring, recheck: recheck, members: members, changed: wait.NewSignal(), due: wait.NewSignal(),
		down: map[member.NodeID]bool{}, inboxes: map[string]*inbox{},
	}
}

// Appended schedules a notification for the slice of a stream, if any node follows its type. It
// does not block.
func (r *Relay) Appended(s journal.Stream) {
	if !r.ps.HasSubscribers(topicPrefix, s.Type) {
		return
	}
	v, ok := r.outboxes.Load(s.Type)
	if !ok {
		v, _ = r.outboxes.LoadOrStore(s.Type, &outbox{topic: topic(s.Type)})
	}
	if o, ok := v.(*outbox); ok && o.slices.Or(1<<s.Slice().Index) == 0 {
		r.due.Notify()
	}
}

// Run sends notifications until ctx is done.
func (r *Relay) Run(ctx context.Context) error {
	var interval time.Duration
	var counted time.Time
	var later, recheck <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.changed:
			recheck = r.recheckDue()
			continue
		case <-recheck:
			recheck = r.recheckDue()
			continue
		case <-r.due:
		case <-later:
		}

		if time.Since(counted) > recountAfter {
			interval, counted = max(minInterval, time.Duration(r.ps.Stats().Members)*perPeer), time.Now()
		}
		later = nil
		if next := r.publishDue(ctx, interval); !next.IsZero() {
			later = time.After(time.Until(next))
		}
	}
}

// publishDue publishes the outboxes that are due. It returns when the next one will be, or the zero time.
func (r *Relay) publishDue(ctx context.Context, interval time.Duration) (next time.Time) {
	now := time.Now()
	for _, v := range r.outboxes.Range {
		o, ok := v.(*outbox)
		switch {
		case !ok || o.slices.Load() == 0:
		case !now.Before(o.notBefore):
			changed := o.slices.Swap(0)
			o.notBefore = now.Add(max(interval, time.Duration(bits.OnesCount64(changed))*perSlice))
			_ = o.topic.Publish(ctx, r.ps, message{r.id, changed}) // polling makes up for a lost message
		case next.IsZero() || o.notBefore.Before(next):
			next = o.notBefore
		}
	}
	return next
}

// Listen receives the notifications for a type until stop is called. The caller must call stop
// exactly once.
func (r *Relay) Listen(entityType string) (stop func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	in := r.inboxes[entityType]
	if in == nil {
		in = &inbox{close: r.subscribe(entityType)}
		r.inboxes[entityType] = in
	}

	in.listeners++
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		in.listeners--
		if in.listeners == 0 {
			delete(r.inboxes, entityType)
			in.close()
		}
	}
}

// subscribe starts a goroutine that receives messages. stop waits until it has exited.
func (r *Relay) subscribe(entityType string) (stop func()) {
	sub, err := topic(entityType).Subscribe(r.ps, pubsub.Options{})
	if err != nil { // the node is stopping or has too many topics, so its projections only poll
		return func() {}
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for m := range sub.C() {
			for i := range journal.Slices {
				if m.From != r.id && m.Slices&(1<<i) != 0 {
					r.ring(journal.Slice{Type: entityType, Index: i})
				}
			}
		}
	})
	return func() {
		sub.Close()
		wg.Wait()
	}
}
