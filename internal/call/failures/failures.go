package failures

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/clip"
	"github.com/holdfast-go/holdfast/internal/encoding/safeurl"
)

const (
	// persistent is the number of failures, at least a second apart, from which a streak is reported.
	persistent = 5
	// An operation is healthy if fewer than one in tolerated attempts fail. That is checked once per window.
	tolerated, window = 20, 10 * time.Second
	// A reported streak ends after at least minQuiet without a failure, and every streak after maxQuiet.
	minQuiet, maxQuiet = 30 * time.Second, 15 * time.Minute
	// maxOperations and maxEntities limit the tracked operations, and the tracked entities of each.
	maxOperations, maxEntities = 256, 64
	// maxText limits the text of an error, in bytes.
	maxText = 1000
)

// Operation identifies the calls of a method, the loads of a type, or the messages of a socket route.
type Operation struct {
	Type, Method, Route string
}

// Failure is one failed attempt.
type Failure struct {
	// ID identifies the entity, and Method the call that needed it.
	ID, Method string
	// Text is the error message.
	Text string
	// Severe is set if the error cannot be one that a handler has chosen to return.
	Severe bool
	// Panic is set if user code has panicked.
	Panic bool
}

// Streak is a sequence of failures.
type Streak struct {
	Operation Operation
	// Latest is the most recent failure, and Since the time of the first.
	Latest Failure
	Since  time.Time

	ofEntity       bool
	counted        time.Time // of the latest failure that increased spaced
	longestGap     time.Duration
	spaced         int
	failed, severe int64
}

// Severe reports whether most of the failures are severe.
func (s *Streak) Severe() bool { return 2*s.severe > s.failed }

func (s *Streak) add(now time.Time, f Failure) {
	if s.failed == 0 {
		s.Since, s.counted, s.spaced = now, now, 1
	}
	if gap := now.Sub(s.counted); gap >= time.Second {
		s.counted, s.longestGap, s.spaced = now, max(s.longestGap, gap), s.spaced+1
	}
	s.Latest = f
	s.failed++
	if f.Severe {
		s.severe++
	}
}

// expired reports whether the failures have stopped. That takes longer to establish if calls are rare.
func (s *Streak) expired(now time.Time) bool {
	quiet := now.Sub(s.counted)
	return quiet > maxQuiet || (s.spaced >= persistent && quiet > max(minQuiet, 2*s.longestGap))
}

// series is the state of one operation. Tracker.mu guards its plain fields and all streaks.
type series struct {
	ok       atomic.Int64 // successes since the start of all
	entities sync.Map     // *Streak by ID
	tracked  int          // size of entities
	all      Streak
	touched  time.Time
	// checked is the start of the current window. The counts were taken at that time.
	checked                time.Time
	okBefore, failedBefore int64
}

func (s *series) forget(id any) {
	if _, found := s.entities.LoadAndDelete(id); found {
		s.tracked--
	}
}

// Tracker records the outcomes of operations. The zero value is ready for use, and a nil Tracker records nothing.
type Tracker struct {
	mu     sync.Mutex
	series atomic.Pointer[map[Operation]*series] // copied on write
}

func (t *Tracker) current() map[Operation]*series {
	if t != nil {
		if m := t.series.Load(); m != nil {
			return *m
		}
	}
	return nil
}

// Idle reports whether no operation is tracked, so that successes need not be recorded.
func (t *Tracker) Idle() bool { return len(t.current()) == 0 }

// Tracks reports whether an operation is tracked.
func (t *Tracker) Tracks(op Operation) bool { return t.current()[op] != nil }

// Track starts to track an operation without recording a failure.
func (t *Tracker) Track(op Operation) {
	if t == nil || t.Tracks(op) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ensureSeries(op, time.Now())
}

// ensureSeries returns the series of an operation, or nil if there are too many.
func (t *Tracker) ensureSeries(op Operation, now time.Time) *series {
	s := t.current()[op]
	if s == nil {
		if len(t.current()) >= maxOperations {
			return nil
		}
		s = new(series)
		next := map[Operation]*series{op: s}
		maps.Copy(next, t.current())
		t.series.Store(&next)
	}
	s.touched = now
	return s
}

// Succeeded records a success, which resets the streak of that entity.
func (t *Tracker) Succeeded(op Operation, id string) {
	s := t.current()[op]
	if s == nil {
		return
	}
	s.ok.Add(1)
	if _, failing := s.entities.Load(id); failing {
		t.mu.Lock()
		defer t.mu.Unlock()
		s.forget(id)
	}
}

// Failed records a failure.
func (t *Tracker) Failed(op Operation, f Failure) {
	if t == nil {
		return
	}
	f.Text = clip.Middle(safeurl.Text(f.Text), maxText/2, maxText/2)

	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	s := t.ensureSeries(op, now)
	if s == nil {
		return
	}
	if s.all.failed == 0 {
		s.ok.Store(0)
		s.all.Operation, s.checked, s.okBefore, s.failedBefore = op, now, 0, 0
	}

	s.all.add(now, f)
	known, _ := s.entities.Load(f.ID)
	entity, _ := known.(*Streak)
	if entity == nil && s.tracked < maxEntities {
		entity = &Streak{Operation: op, ofEntity: true}
		s.entities.Store(f.ID, entity)
		s.tracked++
	}

	if entity != nil {
		entity.add(now, f)
	}
}

// Forget discards a streak, because its cause is known.
func (t *Tracker) Forget(streak *Streak) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch s := t.current()[streak.Operation]; {
	case s == nil:
	case streak.ofEntity:
		s.forget(streak.Latest.ID)
	default:
		s.all = Streak{}
	}
}

// Persistent returns the streaks that should be reported, and discards expired streaks.
func (t *Tracker) Persistent(now time.Time) []Streak {
	if t.Idle() {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()

	var out []Streak
	for op, s := range t.current() {
		if now.Sub(s.touched) > maxQuiet {
			next := maps.Clone(t.current())
			delete(next, op)
			t.series.Store(&next)
			continue
		}

		if s.keepsFailing(now) {
			out = append(out, s.all)
		}
		full := s.tracked == maxEntities
		for id, value := range s.entities.Range {
			switch entity, _ := value.(*Streak); {
			case entity.expired(now), full && entity.spaced < persistent && now.Sub(entity.counted) > window:
				s.forget(id)
			case entity.spaced >= persistent:
				out = append(out, *entity)
			}
		}
	}
	return out
}

// keepsFailing reports whether the operation as a whole keeps failing. It resets the streak after a healthy window.
func (s *series) keepsFailing(now time.Time) bool {
	ok := s.ok.Load()
	failed := s.all.failed - s.failedBefore
	attempts := ok - s.okBefore + failed
	complete := now.Sub(s.checked) >= window && attempts >= persistent*tolerated
	if s.all.expired(now) || (complete && tolerated*failed < attempts) {
		s.all = Streak{}
	}
	if complete {
		s.checked, s.okBefore, s.failedBefore = now, ok, s.all.failed
	}
	return s.all.spaced >= persistent && tolerated*s.all.failed >= ok+s.all.failed
}
