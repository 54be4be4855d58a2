package polling

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// slowPoll is the duration above which a poll may indicate overload. A poll of DynamoDB normally takes 10 ms.
	slowPoll = 200 * time.Millisecond
	// slowStreak is the number of consecutive slow polls that indicate overload. A healthy store has outliers too.
	slowStreak = 3
	// If slow polls take at most maxLatency throughout relearnAfter at the longest gap, the store has no backlog, and
	// their duration is its new latency.
	maxLatency   = 600 * time.Millisecond
	relearnAfter = 5 * time.Second
	// The gap between the polls of a node starts at firstGap, grows up to maxGap, and is removed below minGap.
	minGap   = 5 * time.Millisecond
	firstGap = 50 * time.Millisecond
	maxGap   = time.Second
	// A limiter logs a warning if it still raises the gap after warnAfter, and repeats it after warnEvery.
	warnAfter = 5 * time.Second
	warnEvery = time.Minute
)

// A Limiter spaces the polls of a node while the store is overloaded, which leaves the store's capacity to calls and
// to reads that find events. The gap between polls doubles after a throttled poll or a streak of slow ones, and shrinks
// by a sixteenth after a normal poll. Only polls are measured, so a single throttled entity does not delay projections.
//
// A nil Limiter is never active.
type Limiter struct {
	log *slog.Logger
	// turn is held by the first waiter, and guards last. There is at most one waiter per slice of a projection.
	turn chan struct{}
	last time.Time

	mu     sync.Mutex
	gap    time.Duration
	raised time.Time
	// activated is when the gap was last raised from zero, and warned is the time of the last warning.
	activated, warned time.Time
	// streak counts the slow or throttled polls since the last normal one.
	streak int
	// fastest estimates the store's latency from the fastest poll. calibrated is set once the gap has been long enough
	// to show that the estimate excludes time spent behind other polls.
	fastest    time.Duration
	calibrated bool
	// plateau is the start of the current relearnAfter period, or zero.
	plateau  time.Time
	slowness slowness
}

// Limiter returns the node's limiter, or nil if store can poll all slices with one request.
func (ps *Pollers) Limiter(store journal.Journal, log *slog.Logger) *Limiter {
	if _, ok := innermostStore(store).(journal.SlicesTailer); ok {
		return nil
	}
	ps.limiter.CompareAndSwap(nil, &Limiter{log: log, turn: make(chan struct{}, 1), fastest: timeout, slowness: newSlowness()})
	return ps.limiter.Load()
}

// Active reports whether polls currently have to wait.
func (l *Limiter) Active() bool { return l != nil && l.currentGap() > 0 }

// MerelySlow returns a channel that is closed if the store is slow regardless of the node's polls, and does not throttle
// them. Spacing the polls then helps no call. Each period of that kind has a new channel.
func (l *Limiter) MerelySlow() <-chan struct{} {
	if l == nil {
		return nil
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	return l.slowness.found
}

func (l *Limiter) currentGap() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.gap
}

// Wait blocks until the caller may poll or ctx is done. Callers are admitted in order. Wait also returns when it
// receives from bell or exempt, which may be nil, and reports whether it was bell.
func (l *Limiter) Wait(ctx context.Context, bell wait.Signal, exempt <-chan struct{}) (rung bool) {
	if !l.Active() {
		return false
	}
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-bell:
		return true
	case <-exempt:
		return false
	case <-ctx.Done():
		return false
	}

	select {
	case <-time.After(l.currentGap() - time.Since(l.last)):
		l.last = time.Now()
	case <-bell:
		return true
	case <-ctx.Done():
	}
	return false
}

type throttledKey struct{}

// Throttled is called by a store when a request with ctx was throttled, even if a retry may succeed.
func Throttled(ctx context.Context) {
	if throttled, ok := ctx.Value(throttledKey{}).(*atomic.Bool); ok {
		throttled.Store(true)
	}
}

// Measure returns the context for a read. If the read finds no events, the caller passes its error to done.
func (l *Limiter) Measure(ctx context.Context) (_ context.Context, done func(error)) {
	if l == nil {
		return ctx, func(error) {}
	}
	began, throttled := time.Now(), new(atomic.Bool)
	return context.WithValue(ctx, throttledKey{}, throttled), func(err error) {
		if l.adjustGap(began, throttled.Load(), err) {
			l.log.WarnContext(ctx, "projections poll less often because the store is slow or throttled: events without a notification are delayed, even beyond PollTo if polls are throttled or slow the store down",
				slog.Bool("throttled", throttled.Load()), slog.Duration("took", time.Since(began)), slog.Duration("poll_interval", l.currentGap()))
		}
	}
}

// adjustGap changes the gap after a poll, and reports whether a warning is due.
func (l *Limiter) adjustGap(began time.Time, throttled bool, err error) (warn bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	took := time.Since(began)
	if err == nil {
		l.fastest = min(l.fastest, took)
	}

	l.slowness.observe(began, took, l.gap, throttled)
	slow := took > slowPoll && (!l.calibrated || took > 2*l.fastest)

	// If polls stay moderately slow even at the longest gap, they show the store's new latency rather than a backlog.
	switch {
	case !slow || throttled || err != nil || took > maxLatency || l.gap < maxGap:
		l.plateau = time.Time{}
	case l.plateau.IsZero():
		l.plateau = time.Now()
	case time.Since(l.plateau) >= relearnAfter:
		l.fastest = took
	}

	l.streak++
	switch {
	case !throttled && !slow:
		l.streak = 0
		l.gap -= l.gap / 16
		if l.gap < minGap {
			l.gap = 0
		}
	case !throttled && l.streak < slowStreak:
	case began.After(l.raised): // an earlier poll does not show the effect of the current gap
		l.calibrated = l.calibrated || l.gap >= min(took, maxGap)
		l.raised = time.Now()
		if l.gap == 0 {
			l.activated = l.raised
		}
		l.gap = min(max(2*l.gap, firstGap), maxGap)
		if l.raised.Sub(l.activated) >= warnAfter && l.raised.Sub(l.warned) >= warnEvery {
			l.warned = l.raised
			return true
		}
	}
	return false
}
