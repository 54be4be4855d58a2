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

// add counts a response. It counts as failed if its status indicates a faulty request or server.
// Rejections for missing permissions, conflicts or overload do not.
func (a *answers) add(now time.Time, status int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	second := now.Unix()
	slot := &a.slots[uint64(second)%lagWindow]
	if slot.second != second {
		slot.second, slot.all, slot.failed = second, 0, 0
	}
	slot.all++
	switch status {
	case http.StatusBadRequest, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity,
		http.StatusInternalServerError, http.StatusNotImplemented:
		slot.failed++
	}
}

// Answers returns the number of HTTP responses that the [HTTP] middleware has seen in the
// last ten seconds, and how many of them were failures. The node uses these numbers to
// detect a faulty release of the program. A failure is therefore a response with a
// status that such a release would typically return: 400, 404, 405, 415, 422, 500 or
// 501.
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
