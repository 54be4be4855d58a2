//go:build pairs

package pairs

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/problems"
)

const (
	// grace is the time after a failure, and after the end of an outage, in which nothing needs to work.
	grace = 5 * time.Second
	// Work counts as stalled if it is late by more than slack, or by more than slowSlack while the store is slow.
	slack, slowSlack = 2 * time.Second, 15 * time.Second
	// blindAfter is how long work may be stalled before the status must report a problem.
	blindAfter = 15 * time.Second
	// staleAfter is how long the status may report a problem after the recovery.
	staleAfter = 30 * time.Second
	// tolerated is the stall beyond the unavoidable that does not make a cell bad.
	tolerated = 5 * time.Second

	slot = 100 * time.Millisecond
)

// result is the outcome of a cell. Times are in seconds.
type result struct {
	Bad []string

	Wrong []string
	// Stalled is the time for which some work of each kind was late, and Excess the part that was avoidable.
	Stalled map[string]float64
	Excess  map[string]float64
	// Finished is the time at which both events were over. Recovery is how long work was still delayed after that.
	Finished float64
	Recovery float64
	Never    bool

	HealthyExits []exit
	VictimExits  int
	FailedStarts int
	Killed       int
	// Person is "avoidable" if the last members exited without an event, and "inevitable" if the events stopped them all.
	Person         string
	StatesLost     int
	FailedAttempts int

	// Blind is the time for which the status reported no problem although work had been stalled for blindAfter.
	Blind map[string]float64
	// Stale is how long each kind of problem was reported after the recovery.
	Stale map[string]float64

	Virtual float64
}

type work struct{ due, done time.Time }

type span struct{ from, to time.Time }

type status struct {
	at    time.Time
	kinds []string
}

// record collects the observations of a cell.
type record struct {
	start atomic.Pointer[time.Time] // of the first event

	mu              sync.Mutex
	work            map[[2]string]*work // by kind and ID
	excused, slowed []span
	statuses        []status
	result          result
}

// begin declares that the first event starts after d.
func (r *record) begin(d time.Duration) { r.start.Store(new(time.Now().Add(d))) }

func (r *record) zero() time.Time        { return *r.start.Load() }
func (r *record) elapsed() time.Duration { return time.Since(r.zero()) }

func (r *record) note(format string, args ...any) {
	if *logLevel != "" {
		fmt.Printf("t=%.2f ***** %s\n", r.elapsed().Seconds(), fmt.Sprintf(format, args...))
	}
}

func (r *record) update(f func(*result)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(&r.result)
}

func (r *record) change(kind, id string, f func(w *work)) {
	r.mu.Lock()
	defer r.mu.Unlock()

	key := [2]string{kind, id}
	if r.work[key] == nil {
		r.work[key] = &work{}
	}
	f(r.work[key])
}

func (r *record) expect(kind, id string, due time.Time) {
	r.change(kind, id, func(w *work) { w.due = due })
}

func (r *record) finish(kind, id string) { r.change(kind, id, func(w *work) { w.done = time.Now() }) }

func (r *record) finishOnce(kind, id string) {
	r.change(kind, id, func(w *work) {
		if w.done.IsZero() {
			w.done = time.Now()
		}
	})
}

// excuse declares that no work can be expected for d.
func (r *record) excuse(d time.Duration) {
	r.update(func(*result) { r.excused = append(r.excused, span{time.Now(), time.Now().Add(d + grace)}) })
}

func (r *record) slow(d time.Duration) {
	r.update(func(*result) { r.slowed = append(r.slowed, span{time.Now(), time.Now().Add(d)}) })
}

func (r *record) wrong(format string, args ...any) {
	r.note("WRONG: "+format, args...)
	r.update(func(res *result) { res.Wrong = append(res.Wrong, fmt.Sprintf(format, args...)) })
}

func (r *record) exit(t *task, err error, members int) {
	r.note("%v exits: %v", t, err)
	r.update(func(res *result) {
		if t.removable {
			res.VictimExits++
		} else {
			res.HealthyExits = append(res.HealthyExits, exit{err, r.elapsed(), members})
		}
	})
}

func (r *record) failedStart(t *task) {
	r.note("%v has failed to start", t)
	r.update(func(res *result) { res.FailedStarts++ })
}

func (r *record) killed(t *task) {
	r.note("SIGKILL to %v", t)
	r.update(func(res *result) { res.Killed++ })
}

func (r *record) person(inevitable bool) {
	r.note("no member is left, so a person enables a new cluster")
	r.update(func(res *result) { res.Person = map[bool]string{true: "inevitable", false: "avoidable"}[inevitable] })
}

func (r *record) lostState(room string, exposed bool) {
	r.note("%s has lost its state; its node was hit: %v", room, exposed)
	if !exposed {
		r.update(func(res *result) { res.StatesLost++ })
	}
}

func (r *record) failedAttempt(kind, id string, err error) {
	if *logLevel == "debug" {
		r.note("%s %s: %v", kind, id, err)
	}
	r.update(func(res *result) { res.FailedAttempts++ })
}

func (r *record) status(report problems.Report) {
	s := status{at: time.Now()}
	for _, p := range report.Problems {
		s.kinds = append(s.kinds, string(p.Kind))
	}
	r.note("status: %v", s.kinds)
	r.update(func(*result) { r.statuses = append(r.statuses, s) })
}

func (r *record) statusIsWell() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.statuses) > 0 && len(r.statuses[len(r.statuses)-1].kinds) == 0
}

// behind reports whether work is unfinished that was due more than d ago. A negative d includes future work.
func (r *record) behind(d time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	for key, w := range r.work {
		if !w.due.IsZero() && w.done.IsZero() && time.Since(w.due) > d && (d >= 0 || key[0] != "singleton") {
			return true
		}
	}
	return false
}

func seconds(d time.Duration) float64 { return math.Round(d.Seconds()*10) / 10 }

func overlaps(spans []span, from, to time.Time) bool {
	return slices.ContainsFunc(spans, func(s span) bool { return from.Before(s.to) && !to.Before(s.from) })
}

// judge completes the result. finished is when both events were over, and settled when the platform had replaced all tasks.
func (r *record) judge(finished, settled time.Time) result {
	r.mu.Lock()
	defer r.mu.Unlock()

	res := r.result
	res.Stalled, res.Excess, res.Blind, res.Stale = map[string]float64{}, map[string]float64{}, map[string]float64{}, map[string]float64{}
	res.Finished, res.Virtual = seconds(finished.Sub(r.zero())), seconds(r.elapsed())

	stalls := map[string][]span{}
	recovered := finished
	for key, w := range r.work {
		s := span{w.due, w.done}
		if s.to.IsZero() {
			s.to = time.Now()
		}
		limit := slack
		if overlaps(r.slowed, s.from, s.to) {
			limit = slowSlack
		}
		if !s.from.IsZero() && s.to.Sub(s.from) > limit && s.to.After(r.zero()) {
			stalls[key[0]] = append(stalls[key[0]], s)
			recovered = later(recovered, s.to)
			r.noteStall(key, s)
		}
	}
	res.Recovery = seconds(recovered.Sub(finished))

	for kind, spans := range stalls {
		var stalled, excess time.Duration
		for at := r.zero(); at.Before(recovered); at = at.Add(slot) {
			if overlaps(spans, at, at) {
				stalled += slot
				if !overlaps(r.excused, at, at) {
					excess += slot
				}
			}
		}
		res.Stalled[kind] = seconds(stalled)
		if excess > 0 {
			res.Excess[kind] = seconds(excess)
		}

		for _, st := range r.statuses {
			if len(st.kinds) == 0 && slices.ContainsFunc(spans, func(s span) bool { return st.at.Sub(s.from) > blindAfter && st.at.Before(s.to) }) {
				res.Blind[kind] += statusEvery.Seconds()
			}
		}
	}

	for _, st := range r.statuses {
		if after := st.at.Sub(later(recovered, settled)); after > 0 {
			for _, kind := range st.kinds {
				res.Stale[kind] = seconds(after)
			}
		}
	}

	res.classify()
	return res
}

func (r *record) noteStall(key [2]string, s span) {
	if *logLevel != "" && key[0] != "reaction" {
		fmt.Printf("stall: %s %s from %.1f to %.1f\n", key[0], key[1], s.from.Sub(r.zero()).Seconds(), s.to.Sub(r.zero()).Seconds())
	}
}

func (res *result) classify() {
	exceeds := func(m map[string]float64, limit time.Duration, kinds ...string) bool {
		for kind, v := range m {
			if v > limit.Seconds() && (len(kinds) == 0 || slices.Contains(kinds, kind)) {
				return true
			}
		}
		return false
	}
	add := func(name string, bad bool) {
		if bad {
			res.Bad = append(res.Bad, name)
		}
	}

	callsStalled := exceeds(res.Excess, tolerated, "call", "room")
	add("wrong", len(res.Wrong) > 0)
	add("never", res.Never)
	add("person", res.Person == "avoidable")
	add("outage", callsStalled)
	add("late", !callsStalled && exceeds(res.Excess, tolerated))
	add("exit", len(res.HealthyExits) > 0)
	add("killed", res.Killed > 0)
	add("states", res.StatesLost > 0)
	add("blind", exceeds(res.Blind, statusEvery))
	add("stale", exceeds(res.Stale, staleAfter))
}
