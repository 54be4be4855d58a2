package connections

import (
	"container/list"
	"context"
	"sync"
)

const (
	// workShare is the fraction of the Go memory limit up to which more work starts. It is below memoryShare, so
	// that the work can still load its entities.
	workShare = 0.8
	// workBytes is the assumed memory of a message or query in progress, and workHeapBytes its part on the heap.
	workBytes, workHeapBytes = 40 << 10, 8 << 10
	// Work may always use 1/minWorkShare of the limit, and at least fewWorkers may run.
	minWorkShare, fewWorkers = 20, 64
)

// work limits the messages and queries that are in progress while memory is short. A call needs more memory than an
// idle connection, and during an outage every connection may be waiting for one.
type work struct {
	mu      sync.Mutex
	running int
	waiting list.List // of chan struct{}, in order of arrival
}

// TryBeginWork is like BeginWork, but returns false instead of waiting.
func (r *Registry) TryBeginWork() bool {
	w := &r.work
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waiting.Len() > 0 || !r.fitsWork() {
		return false
	}
	w.running++
	return true
}

// BeginWork waits until there is memory for a message or query of a connection. It returns false if ctx is done
// first. Otherwise the caller must call EndWork.
func (r *Registry) BeginWork(ctx context.Context) bool {
	if r.TryBeginWork() {
		return true
	}
	w, turn := &r.work, make(chan struct{})
	w.mu.Lock()
	place := w.waiting.PushBack(turn)
	r.startWork()
	w.mu.Unlock()

	select {
	case <-turn:
		return true
	case <-ctx.Done():
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	select {
	case <-turn:
		return true
	default:
		w.waiting.Remove(place)
		return false
	}
}

// EndWork records that a message or query has finished.
func (r *Registry) EndWork() {
	r.work.mu.Lock()
	defer r.work.mu.Unlock()
	r.work.running--
	r.startWork()
}

// startWork wakes at most two waiters, because their memory is measured only once they run. The caller must hold
// work.mu.
func (r *Registry) startWork() {
	w := &r.work
	for i := 0; i < 2 && w.waiting.Len() > 0 && r.fitsWork(); i++ {
		if turn, ok := w.waiting.Remove(w.waiting.Front()).(chan struct{}); ok {
			w.running++
			close(turn)
		}
	}
}

// fitsWork reports whether another message or query may start. The caller must hold work.mu.
func (r *Registry) fitsWork() bool {
	running := int64(r.work.running)
	if running < fewWorkers {
		return true
	}
	limit := r.memory.limit()
	if limit == 0 || running*workBytes < limit/minWorkShare {
		return true
	}
	live, _ := r.memory.live()
	return float64(live+running*workHeapBytes) < workShare*float64(limit)
}
