package watch

import "context"

// This file connects Method.Until to package workflow, which package sharding cannot import.

// A Condition is the request that Until passes to a router that embeds an [Awaiter]. The router returns the first
// reply to Query for which Done returns true.
type Condition struct {
	Query any
	Done  func(reply any) bool
}

// An Awaiter is embedded in a router that accepts a [Condition]. It adds no exported method to the router.
type Awaiter struct{}

func (Awaiter) awaitsConditions() {}

// Awaits reports whether a router embeds an [Awaiter].
func Awaits(router any) bool {
	_, ok := router.(interface{ awaitsConditions() })
	return ok
}

// NewNotifying returns a Watcher for an owner that calls Subscribe instead of Wait. changed is called after each
// notification, and must not block.
func NewNotifying(changed func()) *Watcher {
	w := New()
	w.notify = changed
	return w
}

// Subscribe subscribes to the entities that the latest query has read. added is set if the query must be repeated
// because of a new subscription, and missing if some changes will not be reported.
func (w *Watcher) Subscribe(ctx context.Context) (added, missing bool) {
	if !w.HasSources() {
		return false, true
	}
	added, missing = w.resubscribe(false)
	if added {
		w.settle(ctx)
	}
	return added, missing
}
