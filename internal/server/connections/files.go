package connections

import (
	"math"
	"sync"
	"time"
)

// recountEvery is the minimum age at which a count of the descriptors is replaced although there is room.
const recountEvery = time.Second

// files tracks the file descriptors of the process:
//
//	0 ── long-lived connections ──┤ reserve for requests ┤ reserve for the store, the cluster and health checks ┤ limit
//
// Counting can take time in proportion to their number, so files adds the new connections to the latest count.
// That overestimates the use, and is corrected before a connection is rejected or delayed.
type files struct {
	// measure returns the number of open descriptors and their limit. The limit is 0 if either is unknown.
	measure func() (open, limit int)

	mu    sync.Mutex
	limit int
	// all includes every accepted connection. settled omits the connections without a request, because a
	// burst of them would otherwise cause its own rejection.
	all, settled int
	counted      time.Time
	took         time.Duration
}

// reserveSize returns the size of each of the two reserves.
func (f *files) reserveSize() int { return min(max(f.limit/64, 64), f.limit/8, 1024) }

// refresh counts the descriptors if the count is old. If urgent is set, it may spend a tenth of the time on that.
func (f *files) refresh(unread int64, urgent bool) {
	began := time.Now()
	if age := began.Sub(f.counted); age < 10*f.took || (!urgent && age < max(recountEvery, 100*f.took)) {
		return
	}
	f.all, f.limit = f.measure()
	f.settled, f.counted = f.all-int(unread), time.Now()
	f.took = min(f.counted.Sub(began), recountEvery/10) // the goroutine may have been descheduled
}

// room returns the number of additional long-lived connections. It may be negative.
func (f *files) room(unread int64) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refresh(unread, f.limit > 0 && f.settled >= f.limit-2*f.reserveSize())
	if f.limit == 0 {
		return math.MaxInt32
	}
	return f.limit - 2*f.reserveSize() - f.settled
}

func (f *files) hasRoom(unread int64) bool { return f.room(unread) > 0 }

// countLongLived records a new long-lived connection.
func (f *files) countLongLived() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.settled++
}

// tryAccept reports whether the server may accept a connection of any kind, and if so counts it.
func (f *files) tryAccept(unread int64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	full := func() bool { return f.limit > 0 && f.all >= f.limit-f.reserveSize() }
	f.refresh(unread, full())
	if full() {
		return false
	}
	f.all++
	return true
}

// shortage returns the number of descriptors that must be closed before tryAccept succeeds.
func (f *files) shortage() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.all - (f.limit - f.reserveSize()) + 1
}
