package watch

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// PollEvery is the longest interval between two queries.
	PollEvery = 15 * time.Second
	// SettleFor limits the wait for other nodes to learn of a subscription.
	SettleFor = time.Second

	pollSoon    = time.Second
	minInterval = 50 * time.Millisecond
	// replayInterval follows a query that has reached no entity, such as one whose recorded reply was replayed.
	replayInterval = 5 * time.Millisecond
)

// PollIn returns the time until the next poll.
func PollIn(soon bool) time.Duration {
	if soon {
		return wait.Jitter(pollSoon, 0.5)
	}
	return wait.Jitter(PollEvery, 0.25)
}

// A Watcher tracks the entities and views that one query depends on.
type Watcher struct {
	changed, viewChanged wait.Signal
	entities, views      []*subscription
	hasViews             bool
	hub                  *Hub // of the latest subscription
	departure            <-chan struct{}
	started              time.Time // of the current query
	// viewBackoff is the minimum interval after the current query if a view has caused it, and otherwise zero.
	viewBackoff time.Duration
	// notify is the argument of NewNotifying, or nil.
	notify func()

	mu   sync.Mutex
	read map[Entity]*Hub // by the current query
}

type subscription struct {
	Entity

	cancel func()
	closed atomic.Bool
}

// New returns a Watcher whose first query starts now. The caller must close it.
func New() *Watcher { return &Watcher{changed: wait.NewSignal(), started: time.Now()} }

type contextKey struct{}

// With returns a context whose queries are reported to w, whichever Routers they pass through.
func With(ctx context.Context, w *Watcher) context.Context {
	return context.WithValue(ctx, contextKey{}, w)
}

// From returns the Watcher of ctx, or nil.
func From(ctx context.Context) *Watcher {
	w, _ := ctx.Value(contextKey{}).(*Watcher)
	return w
}

// Read records that the current query reads an entity through a node. If h is nil, the entity is polled.
func (w *Watcher) Read(h *Hub, e Entity) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.read == nil {
		w.read = map[Entity]*Hub{}
	}
	w.read[e] = h
}

// AddView records that every query may read a view.
func (w *Watcher) AddView(h *Hub, name string) {
	if !w.hasViews {
		w.hasViews, w.viewChanged = true, wait.NewSignal()
	}
	if s := w.subscribe(h, Entity{Type: name}, w.viewChanged); s != nil {
		w.views = append(w.views, s)
	}
}

// HasSources reports whether the current query depends on any entity or view.
func (w *Watcher) HasSources() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.read) > 0 || w.hasViews
}

// Outcome describes a finished query.
type Outcome struct {
	// Changed reports whether the reply differs from the previous one.
	Changed bool
	// Failed reports whether the query has returned an error.
	Failed bool
	// ViewInterval limits the interval between queries while views change without affecting the reply. The
	// interval starts at 1 s and doubles with each such query.
	ViewInterval time.Duration
}

// Wait blocks until the query should be repeated. It returns false if ctx is done.
func (w *Watcher) Wait(ctx context.Context, o Outcome) bool {
	if !o.Failed && !w.HasSources() {
		return wait.Sleep(ctx, replayInterval)
	}
	if added, missing := w.resubscribe(o.Failed); added {
		w.settle(ctx) // the entity may have changed before its node learned of the subscription
	} else {
		if o.Changed {
			w.viewBackoff = 0
		}
		// The status of a workflow also changes between two writes, without a notification.
		w.sleep(ctx, PollIn(o.Changed || o.Failed || missing), max(pollSoon, min(w.viewBackoff, o.ViewInterval)))
	}

	wait.Sleep(ctx, minInterval-time.Since(w.started))
	for _, bell := range []wait.Signal{w.changed, w.viewChanged} {
		select {
		case <-bell: // the next reply includes this change
		default:
		}
	}
	w.started = time.Now()
	return ctx.Err() == nil
}

func (w *Watcher) settle(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, SettleFor)
	defer cancel()
	_ = w.hub.Settle(ctx) // polling covers a node that does not respond
}

func (w *Watcher) sleep(ctx context.Context, poll, viewInterval time.Duration) {
	due := time.Now().Add(poll)
	w.viewBackoff = 0
	timer := time.NewTimer(poll)
	defer timer.Stop()
	for viewChanged := w.viewChanged; ; {
		var sooner time.Time
		select {
		case <-viewChanged:
			viewChanged, sooner, w.viewBackoff = nil, w.started.Add(viewInterval), 2*viewInterval
		case <-w.departure:
			w.departure, sooner = w.hub.Departure(), time.Now().Add(PollIn(true))
		case <-w.changed:
			return
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}

		if sooner.Before(due) {
			due = sooner
			timer.Reset(time.Until(due))
		}
	}
}

// resubscribe subscribes to the entities that the query has read. Unless the query has failed, it cancels all
// other subscriptions.
func (w *Watcher) resubscribe(failed bool) (added, missing bool) {
	w.mu.Lock()
	read := w.read
	w.read = nil
	w.mu.Unlock()
	kept := w.entities[:0]
	for _, s := range w.entities {
		if _, used := read[s.Entity]; s.closed.Load() || (!used && !failed) {
			s.close()
			continue
		}
		kept = append(kept, s)
		delete(read, s.Entity)
	}

	for e, h := range read {
		if s := w.subscribe(h, e, w.changed); s != nil {
			kept, added = append(kept, s), true
		} else {
			missing = true
		}
	}
	w.entities = kept
	return added, missing
}

// subscribe returns nil if there is no node, or if it has stopped or has too many subscriptions.
func (w *Watcher) subscribe(h *Hub, e Entity, bell wait.Signal) *subscription {
	if h == nil {
		return nil
	}
	s := &subscription{Entity: e}
	cancel, err := h.Subscribe(e, func(open bool) {
		if open || !s.closed.Swap(true) {
			bell.Notify()
			if w.notify != nil {
				w.notify()
			}
		}
	})
	if err != nil {
		return nil
	}

	s.cancel = cancel
	if w.hub != h {
		w.hub, w.departure = h, h.Departure()
	}
	return s
}

func (s *subscription) close() {
	s.closed.Store(true)
	s.cancel()
}

// Close cancels all subscriptions.
func (w *Watcher) Close() {
	for _, s := range append(w.entities, w.views...) {
		s.close()
	}
}
