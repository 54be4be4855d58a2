package telemetry

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// lagWindow is the length in seconds of the window in which appends are counted.
const lagWindow = 10

// JournalLag measures how well the journal keeps up with the writes of a node.
type JournalLag struct {
	// Writing is the number of pending appends. Oldest is the age of the oldest one.
	Writing int
	Oldest  time.Duration
	// Window is the length of the recent period that the following fields describe.
	Window time.Duration
	// Appends is the number of appends that completed within Window, and Failed is the
	// number of those appends that failed.
	Appends, Failed uint64
	// Mean and Max are the mean and maximum duration of those appends.
	Mean, Max time.Duration
	// SinceSuccess is the time since the last successful append. It is 0 if the window has none.
	SinceSuccess time.Duration
	// Err is the error of the most recent append, if that append failed within Window
	// because the store was unreachable. Otherwise Err is nil.
	Err error
}

// lag measures appends. The cost of its lock is negligible compared with a write.
type lag struct {
	mu      sync.Mutex
	next    uint64
	writing map[uint64]time.Time
	slots   [lagWindow]lagSlot
	err     error // of the last append, if the store was unreachable
	erred   time.Time
	// succeeded is the time of the last successful append.
	succeeded time.Time
}

// lagSlot has the appends of one second.
type lagSlot struct {
	second      int64
	n, failed   uint64
	total, most time.Duration
}

// begin starts to measure an append.
func (l *lag) begin(now time.Time) write {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writing == nil {
		l.writing = map[uint64]time.Time{}
	}

	l.next++
	l.writing[l.next] = now
	return write{l, l.next, now}
}

// write is an append that is being measured. The zero value measures nothing.
type write struct {
	lag   *lag
	id    uint64
	began time.Time
}

// end records the result of the append.
func (w write) end(at time.Time, err error) {
	l := w.lag
	if l == nil {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.writing, w.id)
	if errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) && at.Sub(w.began) < canceledEarly {
		return
	}

	// The slots form a ring with one entry per second, so a slot may still hold an expired second.
	second := at.Unix()
	slot := &l.slots[uint64(second)%lagWindow]
	if slot.second != second {
		*slot = lagSlot{second: second}
	}

	took := at.Sub(w.began)
	slot.n++
	slot.total += took
	slot.most = max(slot.most, took)
	if err != nil {
		slot.failed++
	} else {
		l.succeeded = at
	}

	l.err = nil
	if errors.Is(err, journal.ErrUnavailable) || errors.Is(err, journal.ErrUnknown) {
		l.err, l.erred = err, at
	}
}

// canceledEarly is the duration below which a canceled append is no evidence about the store.
const canceledEarly = 2 * time.Second

func (l *lag) read(now time.Time) JournalLag {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := JournalLag{Writing: len(l.writing), Window: lagWindow * time.Second}
	if now.Sub(l.erred) < out.Window {
		out.Err = l.err
	}

	for _, since := range l.writing {
		out.Oldest = max(out.Oldest, now.Sub(since))
	}
	var total time.Duration
	for _, slot := range l.slots {
		if age := now.Unix() - slot.second; age < 0 || age >= lagWindow {
			continue
		}
		out.Appends += slot.n
		out.Failed += slot.failed
		out.Max = max(out.Max, slot.most)
		total += slot.total
	}

	if out.Appends > out.Failed {
		out.SinceSuccess = now.Sub(l.succeeded)
	}
	if out.Appends > 0 {
		out.Mean = total / time.Duration(out.Appends)
	}
	return out
}

// JournalLag returns the lag of the journal that [Journal] measures.
func (m *Metrics) JournalLag() JournalLag {
	if m == nil {
		return JournalLag{}
	}
	return m.lag.read(time.Now())
}
