// Package bell connects the entities of a node to its projections.
package bell

import (
	"sync"
	"sync/atomic"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// A Bell wakes a node's projections when an entity stores events, so that they need not wait
// for their next poll. Writes on other nodes are reported through a [Relay], which may lose
// notifications.
//
// A nil Bell does nothing.
type Bell struct {
	// waiting counts the listeners, so that writes take no lock if there are none.
	waiting atomic.Int64
	relay   Relay

	mu    sync.Mutex
	slots map[journal.Slice]map[chan<- struct{}]struct{}
}

// Relay connects the Bells of a cluster. holdfast.Start provides one.
type Relay interface {
	// Appended notifies other nodes that events were appended to a stream. It must not block.
	Appended(s journal.Stream)
	// Listen arranges for [Bell.Ring] to be called whenever another node appends events of
	// the entity type, until stop is called.
	Listen(entityType string) (stop func())
	// ReplacesPolling implements [Bell.ReplacesPolling].
	ReplacesPolling(entityType string) bool
}

// Connect sets the Relay. It must be called before any entity or projection runs.
func (b *Bell) Connect(r Relay) { b.relay = r }

// ReplacesPolling reports whether a projection of an entity type should rely on the Bell and
// poll only rarely. This is the case if polling the journal is expensive, and the Relay knows
// that all nodes that write the type send notifications.
func (b *Bell) ReplacesPolling(entityType string) bool {
	return b != nil && b.relay != nil && b.relay.ReplacesPolling(entityType)
}

// New returns a Bell for a node.
func New() *Bell {
	return &Bell{slots: map[journal.Slice]map[chan<- struct{}]struct{}{}}
}

// Listen subscribes ch to the writes in one slice of the journal (see [journal.Slice]).
// After events are written to s, the Bell sends a value on ch without blocking, so ch must
// have a buffer of one element. Call stop to unsubscribe.
func (b *Bell) Listen(s journal.Slice, ch chan<- struct{}) (stop func()) {
	if b == nil {
		return func() {}
	}
	leave := func() {}
	if b.relay != nil {
		leave = b.relay.Listen(s.Type)
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if b.slots[s] == nil {
		b.slots[s] = map[chan<- struct{}]struct{}{}
	}
	b.slots[s][ch] = struct{}{}
	b.waiting.Add(1)

	return sync.OnceFunc(func() {
		leave() // without the lock, because it may wait for Ring
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.slots[s], ch)
		if len(b.slots[s]) == 0 {
			delete(b.slots, s)
		}
		b.waiting.Add(-1)
	})
}

// Appended notifies the listeners of a stream after its events were stored.
func (b *Bell) Appended(st journal.Stream) {
	if b == nil {
		return
	}
	if b.relay != nil {
		b.relay.Appended(st)
	}
	if b.waiting.Load() > 0 {
		b.Ring(st.Slice())
	}
}

// Ring notifies the listeners of a slice on this node.
func (b *Bell) Ring(s journal.Slice) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for ch := range b.slots[s] {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
}
