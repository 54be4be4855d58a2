package projection

import (
	"fmt"
	"math"
	"sync"
	"time"
)

// idempotentGrace is how long a handler without a transaction may exceed Config.Timeout before it counts as hanging.
// Its work is recorded even then, so it may only be slow.
const idempotentGrace = 5 * time.Minute

// A hangWatch records a failure if a call of the handler does not return. It waits until long after the call's context
// has expired, because a handler that returns reports its own error.
type hangWatch struct {
	eng   *engine
	limit time.Duration
	timer *time.Timer

	mu      sync.Mutex
	current []event // of the call in progress
}

// newHangWatch returns a watch for consecutive calls. The caller must stop it.
func (eng *engine) newHangWatch() *hangWatch {
	grace := eng.cfg.Timeout
	if eng.isIdempotent() {
		grace = idempotentGrace
	}

	w := &hangWatch{eng: eng, limit: min(eng.cfg.Timeout, math.MaxInt64-grace) + grace}
	w.timer = time.AfterFunc(math.MaxInt64, w.recordHang)
	return w
}

// watch must be called before each call of the handler.
func (w *hangWatch) watch(events []event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.current = events
	w.timer.Reset(w.limit)
}

// stop ensures that no further failure is recorded.
func (w *hangWatch) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.current = nil
	w.timer.Stop()
}

func (w *hangWatch) recordHang() {
	w.mu.Lock()
	defer w.mu.Unlock()

	for i := range w.current {
		first := &w.current[0]
		cause := fmt.Sprintf("the handler has not returned %v after it received event %d of %s, although its context has expired",
			w.limit, first.Seq, first.Entity)
		w.eng.health.record(w.current[i].Slice, w.eng.now(), cause, nil)
	}
}
