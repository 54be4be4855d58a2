package telemetry

import (
	"net/http"
	"sync"
	"time"
)

// answers counts the recent responses of a server, by second.
type answers struct {
	mu    sync.Mutex
	slots [lagWindow]struct {
		second      int64
		all, failed int
	}
}

// add counts a response. It counts as failed if its status indicates a faulty server. A business rule
// or a client's mistake must not count, because any client could then raise an alert. Overload has its own problems.
func (a *answers) add(now time.Time, status int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	second := now.Unix()
	slot := &a.slots[uint64(second)%lagWindow]
	if slot.second != second {
		slot.second, slot.all, slot.failed = second, 0, 0
	}
	slot.all++
	if status == http.StatusInternalServerError || status == http.StatusNotImplemented {
		slot.failed++
	}
}

// Answers returns the number of HTTP responses that the [HTTP] middleware has seen in the
// last ten seconds, and how many of them were failures. The node uses these numbers to
// detect a faulty release of the program. A failure is a response with status 500 or 501.
func (m *Metrics) Answers() (all, failed int) {
	if m == nil {
		return 0, 0
	}
	a, now := &m.recent, time.Now().Unix()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, slot := range a.slots {
		if age := now - slot.second; age >= 0 && age < lagWindow {
			all += slot.all
			failed += slot.failed
		}
	}
	return all, failed
}
