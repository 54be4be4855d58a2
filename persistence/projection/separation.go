package projection

import (
	"sync"
	"time"
)

// A slow handler and a stalled database look alike. Separate transactions protect the other slices from the first, but
// multiply the load on the second while it recovers. The separation therefore ends early if transactions are fast again.
const (
	// recoveredAfter and recoveredCount are the time and the number of fast transactions that must both follow the last
	// slow one. The time limits how often a shared transaction is canceled, which costs its connection. The count keeps
	// the slices separate if events are rare and many of them are slow.
	recoveredAfter = 5 * time.Second
	recoveredCount = 32
	// maxSeparation limits the separation after the last slow transaction.
	maxSeparation = time.Minute
)

// separation tracks whether each slice needs its own transactions. It is safe for concurrent use.
type separation struct {
	mu sync.Mutex
	// lastSlow is when a transaction last exceeded its time limit, and fast counts the others since then.
	lastSlow time.Time
	fast     int
}

func (s *separation) noteSlow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastSlow, s.fast = time.Now(), 0
}

func (s *separation) noteFast() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fast++
}

// applies reports whether slices must not share transactions.
func (s *separation) applies() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	since := time.Since(s.lastSlow)
	return since < recoveredAfter || (since < maxSeparation && s.fast < recoveredCount)
}
