package watch

import (
	"context"
	"sync"
)

// Entity identifies an entity, or a view if ID is empty.
type Entity struct{ Type, ID string }

// Hub provides the notifications of one node.
type Hub struct {
	// Subscribe calls notify after changes of an entity. When the subscription is canceled or the node stops,
	// it calls notify a last time, with open set to false.
	Subscribe func(e Entity, notify func(open bool)) (cancel func(), err error)
	// Settle blocks until the other nodes know the subscriptions.
	Settle func(ctx context.Context) error

	mu       sync.Mutex
	departed chan struct{}
}

// Departure returns a channel that is closed when the next node leaves, possibly with unsent notifications.
func (h *Hub) Departure() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.departed == nil {
		h.departed = make(chan struct{})
	}
	return h.departed
}

// NodeLeft closes the channels that Departure has returned.
func (h *Hub) NodeLeft() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.departed != nil {
		close(h.departed)
		h.departed = nil
	}
}
