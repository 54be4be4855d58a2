package reminders

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

// Each failing reminder has its own backoff, so that it does not delay the other reminders of its
// entity. The backoff is kept in the index, because a failure drops the entity from memory.

// An ID identifies a reminder within its entity.
type ID struct {
	Name, Key string
	// Due is in Unix milliseconds.
	Due int64
}

// before orders reminders that are due at the same time.
func (r ID) before(other ID) bool {
	return cmp.Or(cmp.Compare(r.Name, other.Name), cmp.Compare(r.Key, other.Key)) < 0
}

// backoff is the retry state of a failing reminder.
type backoff struct {
	failures  int
	notBefore int64
}

// streak is a series of consecutive failures of an entity's reminders.
type streak struct {
	since    time.Time
	attempts int
	cause    string
	// reminders holds those whose own function has failed. Other failures, such as those of the
	// store, delay the whole entity instead, which keeps its reminders in order.
	reminders map[ID]backoff
}

func retryAt(now int64, failures int) int64 {
	retry := wait.Backoff{Min: FirstRetry, Max: LastRetry}
	return now + retry.After(failures).Milliseconds()
}

// ensureStreak returns the failures of an entity, and starts a series if there is none. mu must be held.
func (x *Index) ensureStreak(id string) *streak {
	s := x.failing[id]
	if s == nil {
		s = &streak{since: time.Now(), reminders: map[ID]backoff{}}
		x.failing[id] = s
	}
	return s
}

// Pick returns the position of the pending reminder that should run now. Reminders that have not
// failed come first.
func (x *Index) Pick(id string, pending []ID, now int64) (next int, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	var failed map[ID]backoff
	if s := x.failing[id]; s != nil {
		failed = s.reminders
	}

	var nextAt int64
	var nextFailed bool
	for i, r := range pending {
		b, hasFailed := failed[r]
		at := max(r.Due, b.notBefore)
		// Among the due reminders, prefer one that has not failed, and then the earliest.
		if at > now || (ok && hasFailed && !nextFailed) {
			continue
		}
		if !ok || (nextFailed && !hasFailed) || at < nextAt || (at == nextAt && r.before(pending[next])) {
			next, nextAt, nextFailed, ok = i, at, hasFailed, true
		}
	}
	return next, ok
}

// Fail postpones one of an entity's pending reminders, so that the others can overtake it.
func (x *Index) Fail(id string, r ID, pending []ID) {
	x.recordFailure(id, r, x.scheduler.cfg.Now().UnixMilli())
	x.scheduler.wakeFor(x.scheduleRetry(id, pending))
}

// recordFailure starts or extends the backoff of a reminder.
func (x *Index) recordFailure(id string, r ID, now int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.entries[id] != nil {
		failed := x.ensureStreak(id).reminders
		n := failed[r].failures + 1
		failed[r] = backoff{n, retryAt(now, n)}
	}
}

// scheduleRetry forgets the failures of reminders that are no longer pending. If others remain, it sets
// the time of the entity's next call. It returns that time, or Never if no failures remain.
func (x *Index) scheduleRetry(id string, pending []ID) (next int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	e, s := x.entries[id], x.failing[id]
	if e == nil || s == nil {
		return Never
	}

	next = Never
	remaining := map[ID]backoff{}
	for _, r := range pending {
		b, failed := s.reminders[r]
		if failed {
			remaining[r] = b
		}
		next = min(next, max(r.Due, b.notBefore))
	}

	s.reminders = remaining
	if len(remaining) == 0 {
		delete(x.failing, id)
		e.notBefore = 0
		x.next = min(x.next, e.due)
		return e.due
	}

	e.notBefore, e.scheduled = next, true
	x.next = min(x.next, next)
	return next
}

// isFailing reports whether the latest attempt of one of the entity's reminders has failed.
func (x *Index) isFailing(id string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.failing[id] != nil
}

// Reschedule updates the backoffs after an entity's due reminders have run. It calls pending only if some have failed.
func (r *Scheduler) Reschedule(a *sharding.Activation, pending func() []ID) {
	if x := r.Index(a); x.isFailing(a.ID) {
		r.wakeFor(x.scheduleRetry(a.ID, pending()))
	}
}

// Recheck is called after an entity has changed. If one of its reminders is
// failing, the entity is called before its backoff expires, because it may have a new reminder.
func (r *Scheduler) Recheck(a *sharding.Activation) {
	x := r.Index(a)
	x.mu.Lock()
	defer x.mu.Unlock()
	if e, s := x.entries[a.ID], x.failing[a.ID]; e != nil && s != nil && len(s.reminders) > 0 {
		e.notBefore = min(e.notBefore, retryAt(r.cfg.Now().UnixMilli(), 1))
		x.next = min(x.next, e.callTime())
		r.wakeFor(e.callTime())
	}
}

// Failures implements sharding.Definition.Failures.
func (r *Scheduler) Failures() (all []sharding.BackgroundFailure) {
	r.mu.Lock()
	indexes := slices.Collect(maps.Values(r.shards))
	r.mu.Unlock()
	for _, x := range indexes {
		x.mu.Lock()
		for id, s := range x.failing {
			if s.attempts > 0 {
				all = append(all, sharding.BackgroundFailure{Kind: sharding.KindReminder, ID: id, Since: s.since, Attempts: s.attempts, Cause: s.cause})
			}
		}
		x.mu.Unlock()
	}
	return all
}
