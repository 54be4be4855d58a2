package sharding

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/holdfast-go/holdfast/internal/remote"
)

// A call from another node runs inline, on the goroutine that has received it, if its method is fast and its
// entity is idle and in memory. This avoids a goroutine switch, which takes longer than such a call. All other
// calls run on the goroutine of the entity's actor.

const (
	// shortCall is the time limit for running a call inline if it has arrived alone.
	shortCall = 20 * time.Microsecond
	// shortBatchedCall, divided by the number of processors, is the limit for calls that have arrived
	// together. It is lower because actors would run these calls in parallel.
	shortBatchedCall = 12 * time.Microsecond
	// If a call takes n times the limit, the next n*penaltyFactor calls of its method, but at most maxPenalty,
	// do not run inline. This also catches methods that are only occasionally slow.
	penaltyFactor, maxPenalty = 32, 1024
)

// inlinePolicy determines whether calls of a method run on the receiving goroutine.
type inlinePolicy struct {
	// penalty is the number of upcoming calls that must not run inline.
	penalty atomic.Int32
}

// claimInlineRun reports whether the next call may run inline. If not, that call counts toward the penalty.
func (m *inlinePolicy) claimInlineRun() bool {
	if m.penalty.Load() > 0 {
		m.penalty.Add(-1)
		return false
	}
	return true
}

// record updates the policy with the duration of an inline call.
func (m *inlinePolicy) record(took time.Duration, alone bool) {
	limit := shortCall
	if !alone {
		limit = shortBatchedCall / time.Duration(runtime.GOMAXPROCS(0))
	}
	if took > limit {
		m.penalty.Store(int32(min(penaltyFactor*took/limit, maxPenalty)))
	}
}

// runInline runs an entity that slot.accept has returned on the receiving goroutine.
func (r *Regions) runInline(here *remote.Here, e *entity, m *MethodDef) {
	if e.behavior == nil { // starting the entity may be slow
		e.ref.Wake()
		return
	}
	run := r.inlineRuns.ensureRun(here)
	run.Store(e)
	took := here.Run(e.ref)
	run.Store(nil)
	if took > 0 {
		m.inline.record(took, here.Alone())
	}
}

// enqueue adds a call to the entity's mailbox. The caller must hold the slot's lock.
func (e *entity) enqueue(c *call) error {
	s := c.slot
	if !s.wantsInline {
		return e.ref.Tell(c)
	}
	idle, err := e.ref.Offer(c)
	if idle {
		s.inlineEntity = e
	}
	return err
}

// inlineRuns tracks the entities that are running inline.
type inlineRuns struct {
	mu  sync.Mutex
	all []weak.Pointer[inlineRun]
}

// inlineRun holds the entity that one receiving goroutine is running, or nil. It lives as long as that
// goroutine.
type inlineRun = atomic.Pointer[entity]

func (l *inlineRuns) ensureRun(h *remote.Here) *inlineRun {
	if run, ok := h.Local.(*inlineRun); ok {
		return run
	}
	run := new(inlineRun)
	h.Local = run
	l.mu.Lock()
	defer l.mu.Unlock()
	live := l.all[:0]
	for _, p := range l.all {
		if p.Value() != nil {
			live = append(live, p)
		}
	}
	l.all = append(live, weak.Make(run))
	return run
}

// runningBehaviors returns the behaviors of all running actors, including the entities that are running inline.
func (r *Regions) runningBehaviors() []any {
	busy := r.cfg.Actors.Busy()
	l := &r.inlineRuns
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.all {
		if run := p.Value(); run != nil {
			if e := run.Load(); e != nil {
				busy = append(busy, e)
			}
		}
	}
	return busy
}
