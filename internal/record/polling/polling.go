// Package polling polls the journal on behalf of all idle projections of a node.
//
// A reader that has reached the end of its slice waits with its offset. Once per interval, one of the waiting
// readers reads all their slices with a single request, and wakes the readers whose slices have events. Each
// slice is read from the offset that its reader has passed in, so an event cannot fall between a reader's last
// read and its wait.
//
// If the store reads each slice separately, the readers send their own polls, and a [Limiter] keeps those from
// overloading the store. The package starts no goroutines.
package polling

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// Interval is the time between two polls.
	Interval = time.Second
	// shortInterval replaces Interval when notifications may have been lost, and then doubles after each poll.
	shortInterval = 20 * time.Millisecond
	// timeout limits a poll. Afterwards the readers poll separately, and report their own errors.
	timeout = 5 * time.Second
	// pageSize limits the events that a request returns. The poller discards them.
	pageSize = journal.Slices
	// refreshAfter is when a reader is woken to advance its offset, in a store whose offsets advance without events.
	refreshAfter = time.Minute
)

// Pollers holds the pollers of one node. The zero value is ready to use.
type Pollers struct {
	shared sync.Map
	// listeners maps the signals of OnRecheck to their entity types.
	listeners sync.Map
	limiter   atomic.Pointer[Limiter]
}

// For returns the poller for an entity type in a store. Wrappers around the same store share a poller. For returns
// nil if the store reads each slice separately.
func (ps *Pollers) For(store journal.Journal, entityType string) *Poller {
	inner := innermostStore(store)
	if _, ok := inner.(journal.SlicesTailer); !ok {
		return nil
	}
	p := &Poller{
		store: store, entityType: entityType, turn: make(chan struct{}, 1), interval: Interval,
		urgent: wait.NewSignal(), soon: wait.NewSignal(), waiters: map[*waiter]struct{}{},
	}
	var key any = p
	if reflect.ValueOf(inner).Comparable() {
		key = [2]any{inner, entityType}
	}
	shared, _ := ps.shared.LoadOrStore(key, p)
	p, _ = shared.(*Poller)
	return p
}

func innermostStore(store journal.Journal) journal.Journal {
	if wrapper, ok := store.(interface{ Unwrap() journal.Journal }); ok {
		return innermostStore(wrapper.Unwrap())
	}
	return store
}

// Poller polls the slices of one entity type.
type Poller struct {
	store      journal.Journal
	entityType string
	// turn is held by the waiter that polls. It guards due and interval.
	turn        chan struct{}
	due         time.Time
	interval    time.Duration
	unsupported atomic.Bool
	// urgent and soon both shorten the interval. urgent also requests an immediate poll.
	urgent, soon wait.Signal

	mu      sync.Mutex
	waiters map[*waiter]struct{}
}

type waiter struct {
	slice int
	// at is the offset of the next poll. It is guarded by Poller.turn.
	at journal.Offset
	// refresh is when to wake the reader if its offset has advanced.
	refresh  time.Time
	advanced bool
	woken    wait.Signal
}

// Usable reports whether the store can read multiple slices with one request. It is false for a nil Poller.
func (p *Poller) Usable() bool { return p != nil && !p.unsupported.Load() }

// Hurry shortens the interval between polls for about a second.
func (p *Poller) Hurry() { p.soon.Notify() }

// Wait blocks until the caller should read its slice after an offset again, or until ctx is done. It also returns
// when it receives from bell, and reports whether that was the reason.
func (p *Poller) Wait(ctx context.Context, slice int, after journal.Offset, bell <-chan struct{}) (rung bool) {
	w := &waiter{slice: slice, at: after, refresh: time.Now().Add(wait.Jitter(refreshAfter, 0.25)), woken: wait.NewSignal()}
	p.mu.Lock()
	p.waiters[w] = struct{}{}
	p.mu.Unlock()

	// These channels are nil until it is this waiter's turn.
	var due <-chan time.Time
	var urgent, soon wait.Signal
	defer func() {
		p.mu.Lock()
		delete(p.waiters, w)
		p.mu.Unlock()
		if due != nil {
			<-p.turn
		}
	}()

	// The poller has no goroutine of its own. The waiter that holds the turn polls for all of them.
	for {
		select {
		case <-ctx.Done():
			return false
		case <-bell:
			return true
		case <-w.woken:
			return false
		case p.turn <- struct{}{}:
			urgent, soon = p.urgent, p.soon
		case <-urgent:
			p.due, p.interval = time.Now(), shortInterval
		case <-soon:
			p.due, p.interval = time.Now().Add(min(time.Until(p.due), shortInterval)), shortInterval
		case <-due:
			p.due, p.interval = time.Now().Add(p.interval), min(2*p.interval, Interval)
			p.poll(ctx)
		}
		due = time.After(time.Until(p.due))
	}
}

// poll checks the slices of all waiters. It needs further requests only if events fill a page, or if the waiters
// of a slice have different offsets. In that case they continue with a common offset.
func (p *Poller) poll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	p.mu.Lock()
	left := slices.Collect(maps.Keys(p.waiters))
	p.mu.Unlock()

	ends := map[int]journal.Offset{} // the first end that was found, which cannot be past a later one
	for len(left) > 0 {
		after := map[int]journal.Offset{}
		for _, w := range left {
			after[w.slice] = w.at
		}
		pages, err := journal.TailSlices(ctx, p.store, p.entityType, after, pageSize)
		if errors.Is(err, errors.ErrUnsupported) {
			p.unsupported.Store(true)
		}
		err = cmp.Or(err, ctx.Err())

		// A request has one offset per slice, so a waiter with another offset stays for a later request.
		left = slices.DeleteFunc(left, func(w *waiter) bool {
			page := pages[w.slice]
			switch {
			case err == nil && w.at != after[w.slice]:
				return false
			case err != nil || len(page.Events) > 0: // the reader of a damaged slice does not return
				w.woken.Notify()
				return true
			}

			w.advanced, w.at = w.advanced || page.Next != w.at, page.Next
			if page.More {
				return false
			}
			if _, ok := ends[w.slice]; !ok {
				ends[w.slice] = page.Next
			}

			w.at = ends[w.slice]
			if w.advanced && time.Now().After(w.refresh) {
				w.woken.Notify()
			}
			return true
		})
	}
}
