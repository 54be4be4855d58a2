package healthy_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// storeSpec describes a store that serves operations in order of arrival.
type storeSpec struct {
	slots   int // concurrent operations, or zero for any number
	latency time.Duration
	jitter  float64 // share by which an operation may be faster
	// For a time, the store pauses or has a changed latency.
	from, lasts time.Duration
	pauses      bool
	changed     time.Duration
}

func (s storeSpec) String() string {
	return fmt.Sprintf("store with %d slots, latency %v, jitter %v; from %v for %v: pause %t, latency %v",
		s.slots, s.latency, s.jitter, s.from, s.lasts, s.pauses, s.changed)
}

type store struct {
	storeSpec

	mu    sync.Mutex
	began time.Time
	free  []time.Duration // when each slot is free
	n     float64
}

func (s *store) start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.began, s.free = time.Now(), make([]time.Duration, s.slots)
}

// wait takes as long as one operation.
func (s *store) wait() { time.Sleep(s.schedule()) }

func (s *store) schedule() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.began.IsZero() {
		return 0
	}
	now := time.Since(s.began)
	at, slot, takes := now, 0, s.latency
	if s.slots > 0 {
		slot = slices.Index(s.free, slices.Min(s.free))
		at = max(at, s.free[slot])
	}
	if at >= s.from && at < s.from+s.lasts {
		if s.pauses {
			at = s.from + s.lasts
		} else if s.changed > 0 {
			takes = s.changed
		}
	}
	s.n++
	at += time.Duration(float64(takes) * (1 - s.jitter*math.Mod(s.n*math.Phi, 1)))
	if s.slots > 0 {
		s.free[slot] = at
	}
	return at - now
}

// wrapped is an entity type whose store is wrapped.
type wrapped struct {
	persistence.Bindable

	wrap func(journal.Journal) journal.Journal
}

func (w wrapped) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	return w.Bindable.BindStore(w.wrap(store), o)
}

// delayedStore delays each read and each write as its model specifies.
type delayedStore struct {
	journal.Journal

	model *store
}

func (s delayedStore) Unwrap() journal.Journal { return s.Journal }

func (s delayedStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.model.wait()
	return s.Journal.Append(ctx, batch)
}

func (s delayedStore) Read(ctx context.Context, stream journal.Stream, after uint64, limit int) (journal.Page, error) {
	s.model.wait()
	return s.Journal.Read(ctx, stream, after, limit)
}
