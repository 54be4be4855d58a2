package dynamodb

import (
	"container/list"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// hints caches the last item of logs. An entry may be outdated. An append that uses such an entry is refused
// by its condition.
type hints struct {
	mu    sync.Mutex
	max   int
	byKey map[string]*list.Element
	order list.List // of hint, most recently used first
}

type hint struct {
	pk   string
	head *head
	// unused is a command ID that was not recorded in any item up to head.
	unused string
	// swept is when the last sweep of the log started.
	swept time.Time
}

func newHints(limit int) *hints {
	return &hints{max: limit, byKey: map[string]*list.Element{}}
}

// get returns nil if there is no entry.
func (h *hints) get(pk string) *head {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.byKey[pk]
	if e == nil {
		return nil
	}
	h.order.MoveToFront(e)
	found, _ := e.Value.(hint)
	return found.head
}

// put caches a head, unless there is a later one.
func (h *hints) put(pk string, last *head) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.byKey[pk]; e != nil {
		known, _ := e.Value.(hint)
		if known.head.at == last.at && last.open && last.writtenBy == (batchID{}) && known.head.strip.isZero() {
			return // a read of the item must not replace what its writer knows
		}
		if known.head.at.compare(last.at) <= 0 {
			e.Value = hint{pk: pk, head: last, swept: known.swept}
			h.order.MoveToFront(e)
		}
		return
	}

	h.byKey[pk] = h.order.PushFront(hint{pk: pk, head: last})
	if h.order.Len() > h.max {
		oldest := h.order.Back()
		dropped, _ := h.order.Remove(oldest).(hint)
		delete(h.byKey, dropped.pk)
	}
}

// change calls f with the entry of a log, if there is one.
func (h *hints) change(pk string, f func(*hint)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.byKey[pk]; e != nil {
		known, _ := e.Value.(hint)
		f(&known)
		e.Value = known
	}
}

// noteUnused records that a command ID was not found by a read that started after last was known.
func (h *hints) noteUnused(pk string, last *head, id string) {
	h.change(pk, func(known *hint) {
		if known.head == last {
			known.unused = id
		}
	})
}

// isUnused reports whether a command ID is known to be in no item up to last.
func (h *hints) isUnused(pk string, last *head, id string) (unused bool) {
	h.change(pk, func(known *hint) { unused = known.head == last && known.unused == id })
	return unused
}

// startSweep reports whether the sweep of a log is due, and if so, postpones the next one.
func (h *hints) startSweep(pk string) (due bool) {
	h.change(pk, func(known *hint) {
		due = time.Since(known.swept) >= sweepEvery
		if due {
			known.swept = time.Now()
		}
	})
	return due
}

// repeatSweep schedules another sweep of a log immediately.
func (h *hints) repeatSweep(pk string) {
	h.change(pk, func(known *hint) { known.swept = time.Time{} })
}

// drop removes an entry.
func (h *hints) drop(pk string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.byKey[pk]; e != nil {
		h.order.Remove(e)
		delete(h.byKey, pk)
	}
}

// fences caches the newest known token of each shard, and whether this store has claimed it. The number of
// shards limits its size.
type fences struct {
	mu    sync.Mutex
	known map[journal.Shard]fence
}

type fence struct {
	token journal.Token
	// owned: the token came from a Claim of this store.
	owned bool
}

func (f *fences) get(sh journal.Shard) fence {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.known[sh]
}

func (f *fences) recordToken(sh journal.Shard, t journal.Token, owned bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known == nil {
		f.known = map[journal.Shard]fence{}
	}
	if have, ok := f.known[sh]; !ok || t.Compare(have.token) > 0 {
		f.known[sh] = fence{t, owned}
	} else if t == have.token && owned {
		f.known[sh] = fence{t, true}
	}
}
