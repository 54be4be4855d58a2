package sweep

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// A visit starts with a page of minPage events, because most are too young, and doubles it up to maxPage.
	minPage, maxPage = 8, 256
	// pagesPerVisit lets the other slices take turns.
	pagesPerVisit = 4
	// maxIdle is the longest time between two visits.
	maxIdle = 24 * time.Hour
	// saveEvery is the time between writes of the position while a slice catches up. saveIdleEvery applies if
	// the offset has moved past no events.
	saveEvery, saveIdleEvery = 10 * time.Second, time.Hour

	// A declared sweep pauses for pauseFactor times the duration of its work, at most maxPause, and at least
	// pausePerDeletion for each deleted history.
	pauseFactor      = 9
	maxPause         = 5 * time.Second
	pausePerDeletion = 2 * time.Millisecond
)

// slice is the state of one slice while its shard is on this node.
type slice struct {
	*Sweep
	position

	index  int
	shard  sharding.LocalShard
	router sharding.Router

	// loaded is set once the position has been read. version belongs to its row, and dirty is set if it is outdated.
	loaded, dirty bool
	version       uint64
	savedAt       time.Time
	limit         int
	// cut is set if limit was reduced to the events that are due.
	cut bool
	// emptyAt is when the cursor was last at the end of the slice.
	emptyAt time.Time
	// next is the time of the next visit. nextMonotonic is the same moment on a clock that cannot go back.
	next, nextMonotonic time.Time
	// retried is when the postponed candidates were last tried.
	retried time.Time

	// due is when the event at the cursor is due. It is zero if there is none.
	due       time.Time
	backdated bool
	obstacle  *obstacleError
	// failure is the last error of Delete, and failingSince the start of the current series of errors.
	failure      error
	failingSince time.Time
}

func (x *slice) isDue() bool { return !x.now().Before(x.next) || !time.Now().Before(x.nextMonotonic) }

// visit passes some pages, and reports whether more work is due.
func (x *slice) visit(ctx context.Context) (more bool) {
	more, x.obstacle = x.work(ctx)
	if x.dirty && (!more || time.Since(x.savedAt) >= saveEvery) && x.shard.Valid() {
		x.save(ctx)
	}
	st := &status{shard: x.shard, total: x.Total, postponed: x.failures(), due: x.due, backdated: x.backdated}
	failure := x.failure
	if x.obstacle != nil {
		st.obstacle, failure = x.obstacle.reason, x.obstacle
	}

	if x.obstacle == nil && st.postponed == 0 {
		x.failingSince, x.failure, failure = time.Time{}, nil, nil
	} else if x.failingSince.IsZero() {
		x.failingSince = time.Now()
	}

	st.since = x.failingSince
	if failure != nil {
		st.cause = failure.Error()
		x.warn(ctx, failure)
	}

	x.publish(x.index, st)
	x.next = (time.Time{})
	if !more {
		now := x.now()
		x.next = x.nextVisit(now)
		x.nextMonotonic = time.Now().Add(x.next.Sub(now))
	}
	return more
}

// now returns the wall clock, by which events are stamped.
func (x *slice) now() time.Time { return x.cfg.Now().Round(0).UTC() }

func (x *slice) nextVisit(now time.Time) time.Time {
	if x.obstacle != nil || x.dirty {
		return now.Add(x.cfg.Retry)
	}
	times := []time.Time{now.Add(maxIdle), x.due}
	if x.due.IsZero() { // nothing can be due yet, but frequent reads reveal backdated events
		times[1] = now.Add(x.cfg.After / 10)
	}
	if x.Rewind != nil {
		times = append(times, later(x.Rewind.due(x.cfg.After), x.Rewind.Since.Add(x.cfg.Retry)))
	}
	for _, p := range x.Postponed {
		times = append(times, later(p.Time.Add(x.cfg.After), x.retried.Add(x.cfg.Retry)))
	}
	return slices.MinFunc(times, time.Time.Compare)
}

func (x *slice) work(ctx context.Context) (more bool, _ *obstacleError) {
	if !x.loaded {
		if err := x.load(ctx); err != nil {
			return false, storeError(err)
		}
	}
	if obstacle := x.retryPostponed(ctx); obstacle != nil {
		return false, obstacle
	}
	for range pagesPerVisit {
		if more, obstacle := x.step(ctx); obstacle != nil || (!more && !x.rewindIfDue()) {
			return false, obstacle
		}
	}
	return true, nil
}

// rewindIfDue moves the cursor back if that is due. It is called when the cursor has passed all due events, so
// that rewinds cannot starve them.
func (x *slice) rewindIfDue() bool {
	r, now := x.Rewind, x.now()
	if r == nil || !now.After(r.due(x.cfg.After)) || now.Sub(r.Since).Abs() < x.cfg.Retry {
		return false
	}
	x.cursor, x.Rewind, x.emptyAt = r.To, nil, time.Time{}
	return true
}

// retryPostponed tries the postponed candidates that are due.
func (x *slice) retryPostponed(ctx context.Context) *obstacleError {
	now := x.now()
	if now.Sub(x.retried).Abs() < x.cfg.Retry {
		return nil
	}
	var due []Candidate
	for _, p := range x.Postponed {
		if p.Time.Add(x.cfg.After).Before(now) {
			due = append(due, p.Candidate)
		}
	}
	x.retried = now
	return x.deleteAll(ctx, due, now)
}

// step reads one page, and passes it if all its events are due.
func (x *slice) step(ctx context.Context) (more bool, _ *obstacleError) {
	began, now := time.Now(), x.now()
	reading, cancel := context.WithTimeout(ctx, storeTimeout)
	page, err := x.cfg.Store.Tail(reading, x.name(), x.Offset, x.limit)
	cancel()
	if isInvalid(err) && x.Offset != "" { // the offset is from another kind of store
		x.restart()
		return true, nil
	}
	if err != nil {
		return false, storeError(err)
	}

	x.pause(ctx, time.Since(began), 0)
	if len(page.Events) > 0 {
		x.due = later(page.Events[0].Time, x.Floor).Add(x.cfg.After)
		if obstacle := x.checkClocks(ctx, now); obstacle != nil {
			return false, obstacle
		}
	}

	plan := x.planPage(page.Events, &rules{now: now, after: x.cfg.After, imported: x.origin.imported, emptyAt: x.emptyAt, choose: x.cfg.Select})
	switch {
	case plan.passed == len(page.Events):
		return x.passPage(ctx, &page, &plan, now)
	case plan.passed > 0: // only the end of a page has an offset
		x.limit, x.cut = plan.passed, true
		return true, nil
	}

	// Even the first event is not due yet, so the slice waits for it.
	if !plan.floor.Equal(x.Floor) {
		x.Floor, x.emptyAt, x.dirty = plan.floor, time.Time{}, true
	}
	x.due, x.limit, x.cut = plan.waitUntil, minPage, false
	x.backdated = page.Events[0].Time.Add(x.cfg.After).Before(now)
	return false, nil
}

// passPage handles the candidates of a page, and moves the cursor past it.
func (x *slice) passPage(ctx context.Context, page *journal.TailPage, plan *plan, now time.Time) (more bool, _ *obstacleError) {
	due := slices.DeleteFunc(plan.candidates, func(c Candidate) bool {
		return !c.Time.Add(x.cfg.After).Before(now) && x.postpone(c, early, now)
	})
	if obstacle := x.deleteAll(ctx, due, now); obstacle != nil {
		return false, obstacle
	}

	// An offset that has moved without events at the end of the slice is saved only once per saveIdleEvery.
	moved := page.Next != x.Offset
	x.dirty = x.dirty || len(page.Events) > 0 || (moved && (page.More || time.Since(x.savedAt) >= saveIdleEvery))
	x.advance(page, plan.latest)
	x.backdated, x.limit = false, min(max(2*x.limit, minPage), maxPage)
	if x.cut {
		x.limit, x.cut = 1, false // the next event is known to be too young
	}
	if !page.More {
		x.due, x.emptyAt, x.limit = time.Time{}, now, minPage
	}
	return page.More, nil
}

// deleteAll calls Delete for candidates that were due at now, and postpones those for which it fails.
func (x *slice) deleteAll(ctx context.Context, due []Candidate, now time.Time) *obstacleError {
	if x.cfg.Declared && len(due) > 0 {
		reading, cancel := context.WithTimeout(ctx, storeTimeout)
		defer cancel()
		if obstacle := x.checkClocks(ctx, now); obstacle != nil {
			return obstacle
		}

		d := Deletion{Slice: x.name(), Last: map[string]uint64{}}
		for _, c := range due {
			d.Last[c.ID] = max(d.Last[c.ID], c.Seq)
		}
		if behind, ok := errors.AsType[*BehindError](x.node.CheckHandled(reading, d)); ok {
			return &obstacleError{"the " + behind.Projection + " is behind", behind.Err}
		}
	}

	for group := range slices.Chunk(due, x.cfg.AtOnce) {
		if ctx.Err() != nil || !x.shard.Valid() {
			return &obstacleError{"a shard is moving", errors.New("this node no longer owns the slice")}
		}
		if obstacle := x.checkClocks(ctx, x.now()); obstacle != nil {
			return obstacle
		}
		if obstacle := x.deleteGroup(ctx, group, now); obstacle != nil {
			return obstacle
		}
	}
	return nil
}

func (x *slice) deleteGroup(ctx context.Context, group []Candidate, now time.Time) (obstacle *obstacleError) {
	began, deleted, errs := time.Now(), make([]bool, len(group)), make([]error, len(group))
	var calls sync.WaitGroup
	for i, c := range group {
		calls.Go(func() { deleted[i], errs[i] = x.cfg.Delete(ctx, x.router, c, now.Add(-x.cfg.After)) })
	}

	calls.Wait()
	before, count := slices.Clone(x.Postponed), 0
	for i, c := range group {
		if deleted[i] {
			count++
			x.Total++
			x.deleted.Add(1)
		}

		if errs[i] == nil {
			x.removePostponed(c)
			continue
		}
		why := unanswered
		x.failure = fmt.Errorf("%s/%s: %w", x.cfg.Type, c.ID, errs[i])
		if concernsEntity(errs[i]) {
			why = failed
		}
		if !x.postpone(c, why, now) {
			obstacle = &obstacleError{"calls to the entities fail", x.failure}
		}
	}

	x.dirty = x.dirty || count > 0 || !slices.Equal(before, x.Postponed)
	x.pause(ctx, time.Since(began), count)
	return obstacle
}

func (x *slice) checkClocks(ctx context.Context, now time.Time) *obstacleError {
	if !x.cfg.Declared {
		return nil
	}
	return x.node.checkClocks(ctx, now)
}

// pause leaves most of the store's time to other work. A slower store makes it longer.
func (x *slice) pause(ctx context.Context, worked time.Duration, deleted int) {
	if x.cfg.Declared {
		wait.Sleep(ctx, max(min(pauseFactor*worked, maxPause), time.Duration(deleted)*pausePerDeletion))
	}
}

func isInvalid(err error) bool {
	_, ok := errors.AsType[*journal.InvalidError](err)
	return ok
}
