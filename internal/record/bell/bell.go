// Package bell connects the entities of a node to its projections.
package bell

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// A Bell connects a node's entities to the node's projections, which build views from the
// entities' events. The Bell has two jobs:
//
//   - It wakes the projections when an entity stores events, so that they need not wait for
//     their next poll. Writes on other nodes are reported through a [Relay], which may lose
//     notifications.
//   - It prevents entities from deleting events that a projection still needs. See
//     [Bell.Need] and [Bell.BeforeDeletion].
//
// A nil Bell does nothing.
type Bell struct {
	// waiting counts the listeners, so that writes take no lock if there are none.
	waiting atomic.Int64
	relay   Relay

	mu    sync.Mutex
	slots map[journal.Slice]map[chan<- struct{}]struct{}
	needs map[string][]Unhandled // by entity type
	// guards has the functions of BeforeDeletion, by entity type.
	guards map[string][]func(context.Context, Deletion) error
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

// Unhandled is a function that reports a projection's progress in one slice, which is a
// fixed subset of a type's entities (see [journal.Slice]). The function returns the time of
// the first event that the projection has not handled yet, or the current time if there is
// no such event.
type Unhandled func(ctx context.Context, slice int) (time.Time, error)

// Need registers a projection that reads the events of an entity type. Entities of that
// type then keep each event until the projection has handled it, even if
// KeepEvents has expired. The function f reports the projection's progress. Call
// Need before the node starts.
func (b *Bell) Need(entityType string, f Unhandled) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.needs[entityType] = append(b.needs[entityType], f)
}

// Deletion describes the events that a Renew or Erase command is about to delete.
type Deletion struct {
	// Entity is the entity's ID, and Last is the number of its last event.
	Entity string
	Last   uint64
	// Erase is false for Renew.
	Erase bool
}

// BeforeDeletion registers a function that an entity of the given type calls before it runs
// a Renew or Erase command. The entity waits for f, and does not run the command if f
// returns an error. Reactions use it to detect lost events. Call BeforeDeletion before the
// node starts.
func (b *Bell) BeforeDeletion(entityType string, f func(context.Context, Deletion) error) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.guards == nil {
		b.guards = map[string][]func(context.Context, Deletion) error{}
	}
	b.guards[entityType] = append(b.guards[entityType], f)
}

// AnnounceDeletion calls the functions of BeforeDeletion concurrently, so that their waits overlap.
func (b *Bell) AnnounceDeletion(ctx context.Context, entityType string, d Deletion) error {
	if b == nil || d.Last == 0 {
		return nil
	}
	b.mu.Lock()
	guards := b.guards[entityType]
	b.mu.Unlock()
	errs := make([]error, len(guards))
	var wg sync.WaitGroup
	for i, f := range guards {
		wg.Go(func() { errs[i] = f(ctx, d) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Needs returns the functions that Need got for a type.
func (b *Bell) Needs(entityType string) []Unhandled {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.needs[entityType]
}

// New returns a Bell for a node.
func New() *Bell {
	return &Bell{slots: map[journal.Slice]map[chan<- struct{}]struct{}{}, needs: map[string][]Unhandled{}}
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
