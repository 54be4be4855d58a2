package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"
)

const (
	watchdogTick         = time.Second
	defaultWatchdogBound = time.Minute
	maxWatchedLoops      = 64
)

// WatchdogConfig configures a [Watchdog].
//
// Internal to Holdfast: it can change in any release.
type WatchdogConfig struct {
	// Bound is how long a loop may go without an iteration before the watchdog reports it
	// as stuck. Time during which the whole process was suspended or starved of CPU does
	// not count. Bound must be a whole number of seconds, and at least 5 s. Defaults to
	// 1 min.
	//
	// The cluster does not wait for the watchdog: a stuck node loses its session and its
	// shards long before the default Bound has passed.
	Bound time.Duration
}

// Watchdog detects loops that have stopped making progress, for example because of a
// deadlock or a call that never returns. When a loop is stuck, [Watchdog.Check] fails the
// liveness probe, so that the platform replaces the process.
//
// Internal to Holdfast: it can change in any release.
type Watchdog struct {
	maxIdleTicks int

	mu    sync.Mutex
	loops []*watchedLoop
}

type watchedLoop struct {
	name  string
	poke  func()
	turns func() uint64

	seen      uint64
	idleTicks int // ticks without an iteration
}

// NewWatchdog returns a Watchdog, or an error if c is invalid.
//
// Internal to Holdfast: it can change in any release.
func NewWatchdog(c WatchdogConfig) (*Watchdog, error) {
	bound := cmp.Or(c.Bound, defaultWatchdogBound)
	if bound < 5*time.Second || bound%watchdogTick != 0 {
		return nil, fmt.Errorf("httpapi: WatchdogConfig.Bound is %v: use whole seconds, at least 5s, or 0 for %v", c.Bound, defaultWatchdogBound)
	}
	return &Watchdog{maxIdleTicks: int(bound / watchdogTick)}, nil
}

// Watch adds a loop to the watchdog. The watchdog calls poke to make the loop run an
// iteration, and turns to read how many iterations have run so far. poke must not block,
// and turns must be safe to call at any time. Watch returns an error if 64 loops are
// already being watched.
func (w *Watchdog) Watch(name string, poke func(), turns func() uint64) error {
	if name == "" || poke == nil || turns == nil {
		return fmt.Errorf("httpapi: the watched loop %q needs a name and both functions", name)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.loops) == maxWatchedLoops {
		return fmt.Errorf("httpapi: loop %q exceeds the limit of %d loops", name, maxWatchedLoops)
	}
	w.loops = append(w.loops, &watchedLoop{name: name, poke: poke, turns: turns, seen: turns()})
	return nil
}

// Run monitors the loops until ctx is done.
func (w *Watchdog) Run(ctx context.Context) error {
	tick := time.NewTicker(watchdogTick) // it drops ticks that come too late
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			w.checkProgress()
		case <-ctx.Done():
			return nil
		}
	}
}

// checkProgress counts a tick for each loop that has made no progress, and pokes all loops.
func (w *Watchdog) checkProgress() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.loops {
		if n := l.turns(); n != l.seen {
			l.seen, l.idleTicks = n, 0
		} else {
			l.idleTicks++
		}
		l.poke()
	}
}

// Check returns an error if a loop is stuck. Pass it to [Health.AddCheck] with [Alive].
func (w *Watchdog) Check(context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	var stuck []string
	for _, l := range w.loops {
		if l.idleTicks >= w.maxIdleTicks && l.turns() == l.seen {
			stuck = append(stuck, fmt.Sprintf("the %s loop has made no progress for %v, at most %v is normal", l.name, time.Duration(l.idleTicks)*watchdogTick, time.Duration(w.maxIdleTicks)*watchdogTick))
		}
	}
	if len(stuck) > 0 {
		return errors.New(strings.Join(stuck, "; ") + ": /debug/pprof/goroutine?debug=2 shows where")
	}
	return nil
}
