package reminders

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/wait/loglimit"
	"github.com/holdfast-go/holdfast/persistence/internal/shardlog"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// Run fires the reminders of the node's shards. It returns when ctx is done and all its calls have finished.
func (r *Scheduler) Run(ctx context.Context, l sharding.Local) {
	f := newFiring(r, l)
	defer f.wg.Wait()
	timer, rest := time.NewTimer(0), time.NewTimer(0)
	defer timer.Stop()
	defer rest.Stop()

	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wakeup:
		case <-timer.C:
		}
		select {
		case <-ctx.Done():
			return
		case <-rest.C:
		}
		timer.Reset(f.runRound(ctx))
		rest.Reset(roundEvery)
	}
}

// firing is the state of the goroutine that fires, and of the calls that it has started.
type firing struct {
	*Scheduler
	local            sharding.Local
	firing, indexing chan struct{}
	// underWay counts the reminders that have not finished, including the slow ones.
	underWay atomic.Int64
	wg       sync.WaitGroup
	// indexLog and outageLog limit the warnings about indexes, and about reminders that lack the store.
	indexLog, outageLog loglimit.Limit
	// polled is the start of the current polling interval.
	polled time.Time
	// hosted are the node's valid shards at the time scanned, when local had the counters served and withdrawn.
	// partial is set if the node also had invalid shards, which a new session may make valid.
	hosted            []hosted
	scanned           time.Time
	served, withdrawn uint64
	partial           bool
	// idleUntil is the earliest time at which an index needs attention, unless one changes.
	idleUntil int64
	// first is the index of the node's latest assignment of the first shard.
	first *Index
}

func newFiring(r *Scheduler, l sharding.Local) *firing {
	return &firing{Scheduler: r, local: l, firing: make(chan struct{}, maxFiring), indexing: make(chan struct{}, maxIndexing)}
}

// hosted is a shard of the node, with its index.
type hosted struct {
	sharding.LocalShard

	index *Index
}

// overdue is an index with the time of its first due entry.
type overdue struct {
	index *Index
	since int64
}

// runRound checks the reminders of all shards of the node, and returns when to do so again.
func (f *firing) runRound(ctx context.Context) time.Duration {
	f.planned.Store(Never) // a reminder that is recorded during the round wakes it again
	f.full.Store(false)
	now := f.cfg.Now()
	if f.local.Served() != f.served || !isWithin(now, f.polled, f.poll) {
		f.pollHosted(now)
	}

	var due []overdue
	next := f.idleUntil
	if f.changed.Swap(false) || next <= now.UnixMilli() {
		due, next = f.checkIndexes(ctx, now)
	}

	next = min(next, f.polled.Add(f.poll).UnixMilli())
	// The shard that has waited longest goes first, so that none is starved under load.
	slices.SortFunc(due, func(a, b overdue) int { return cmp.Compare(a.since, b.since) })
	for _, s := range due {
		ids, at := s.index.startDue(now.UnixMilli(), cap(f.firing)-len(f.firing), admission.PostponerOf(ctx))
		next = min(next, at)
		for _, id := range ids {
			f.fire(ctx, s.index, id)
		}
	}

	if len(f.firing) == cap(f.firing) {
		next = now.Add(f.poll).UnixMilli() // or when half of them have finished
		f.full.Store(true)
	}
	f.planned.Store(next)
	return time.Duration(max(next-f.cfg.Now().UnixMilli(), 1)) * time.Millisecond
}

// checkIndexes starts the necessary reads and writes of indexes. It returns the indexes that may have due entries,
// and the first time in the other indexes.
func (f *firing) checkIndexes(ctx context.Context, now time.Time) (due []overdue, next int64) {
	next = Never
	idle := true
	for _, s := range f.hosted {
		x := s.index
		x.mu.Lock()
		loaded, at := x.loaded, x.next
		// The type is idle only if no index needs to be read or written, and none has a due entry.
		idle = idle && loaded && !x.busy && len(x.stale) == 0 && at > now.UnixMilli()
		// A clock that was set back must not delay the write.
		needsIO := !loaded || (len(x.stale) > 0 && !isWithin(now, x.written, flushAfter+flushYields*f.cfg.Timeout.Delay()))
		needsIO = needsIO && !x.busy && !isWithin(now, x.retry, FirstRetry)
		x.mu.Unlock()
		if loaded && !needsIO && at > now.UnixMilli() {
			next = min(next, at)
			continue
		}
		if !s.Valid() {
			continue
		}
		if needsIO {
			f.maintain(ctx, s.LocalShard, x)
		}
		if loaded {
			due = append(due, overdue{x, at})
		}
	}

	f.idleUntil = math.MinInt64
	if idle {
		f.idleUntil = next
	}
	return due, next
}

// pollHosted starts a polling interval, and updates hosted if it may be out of date.
func (f *firing) pollHosted(now time.Time) {
	moved := f.local.Served() != f.served || f.local.Withdrawn() != f.withdrawn
	sessionLost := len(f.hosted) > 0 && !f.hosted[0].Valid()
	if f.added.Swap(false) || moved || sessionLost || f.partial || !isWithin(now, f.scanned, rescanEvery) {
		f.findHosted(now)
	}
	switch {
	case !f.cfg.Steady:
		f.polled = now.Truncate(f.poll) // so that an idle process wakes up once for all types
	case len(f.hosted) == f.cfg.Shards:
		f.polled, f.poll = now, WholePoll
	default:
		f.polled, f.poll = now, steadyPoll
	}
}

// findHosted finds the node's current shards, which takes much longer than checking their reminders.
func (f *firing) findHosted(now time.Time) {
	f.scanned, f.served, f.withdrawn = now, f.local.Served(), f.local.Withdrawn()
	f.hosted, f.partial, f.idleUntil = f.hosted[:0], false, math.MinInt64
	known := map[int]*Index{}
	for s := range f.local.Hosted() {
		if !s.Valid() {
			f.partial = true
			continue
		}
		x := f.index(s.Shard, shardlog.Assignment{Generation: s.Generation, Epoch: s.Epoch})
		known[s.Shard] = x
		if s.Shard == 0 && x != f.first {
			f.first = x
			f.received.Notify()
		}
		f.hosted = append(f.hosted, hosted{s, x})
	}
	f.dropUnhosted(known)
}

// isWithin reports whether now is less than d after t.
func isWithin(now, t time.Time, d time.Duration) bool {
	since := now.Sub(t)
	return since >= 0 && since < d
}

// maintain reads an index, or writes its changes, unless too many are being read or written.
func (f *firing) maintain(ctx context.Context, s sharding.LocalShard, x *Index) {
	select {
	case f.indexing <- struct{}{}:
	default:
		return
	}

	x.mu.Lock()
	x.busy = true
	x.mu.Unlock()
	f.wg.Go(func() {
		err := f.maintainNow(ctx, x)
		if fenced, ok := errors.AsType[*journal.FencedError](err); ok {
			s.Stop(fenced)
		} else if err != nil && ctx.Err() == nil {
			if omitted, ok := f.indexLog.Admit(time.Now()); ok {
				f.cfg.Logger.WarnContext(ctx, "index of reminders cannot be read, retrying",
					slog.Int("shard", s.Shard), slog.Any("error", err), slog.Int("omitted", omitted))
			}
		}
		x.mu.Lock()
		x.busy = false
		if err != nil {
			x.retry = f.cfg.Now()
		}
		x.mu.Unlock()
		<-f.indexing
		f.wakeup.Notify()
	})
}

func (f *firing) maintainNow(ctx context.Context, x *Index) error {
	if err := x.lock(ctx); err != nil {
		return err
	}
	err := x.load(ctx, f.local.Node())
	x.unlock()
	if err != nil {
		return err
	}
	return x.flush(ctx)
}

// fire calls an entity for its due reminders. There is room in firing.
func (f *firing) fire(ctx context.Context, x *Index, id string) {
	f.firing <- struct{}{}
	leave := sync.OnceFunc(func() {
		<-f.firing
		if f.full.Load() && len(f.firing) <= maxFiring/2 {
			f.wakeup.Notify()
		}
	})
	f.underWay.Add(1)
	f.wg.Go(func() {
		defer f.underWay.Add(-1)
		slow := time.AfterFunc(slowAfter, func() {
			if f.underWay.Load() <= maxWaiting {
				leave()
			}
		})
		defer slow.Stop()

		callCtx, cancel := context.WithTimeout(ctx, CallTimeout)
		kept, err := f.cfg.Fire(callCtx, f.local.Router(), id)
		cancel()
		failures, next := x.endFiring(id, f.cfg.Now().UnixMilli(), err, kept)
		if err != nil && ctx.Err() == nil {
			f.logFailure(ctx, id, failures, err)
		}
		leave()
		f.wakeFor(next)
	})
}

// logFailure logs a failed reminder. It limits only the failures that the store has caused, which affect all entities.
func (f *firing) logFailure(ctx context.Context, id string, attempt int, err error) {
	attrs := []slog.Attr{slog.String("entity_id", id), slog.Int("attempt", attempt), slog.Any("error", err)}
	if errors.Is(err, journal.ErrUnavailable) || errors.Is(err, journal.ErrUnknown) {
		omitted, ok := f.outageLog.Admit(time.Now())
		if !ok {
			return
		}
		attrs = append(attrs, slog.Int("omitted", omitted))
	}

	f.cfg.Logger.LogAttrs(ctx, slog.LevelWarn, "reminder failed, retrying", attrs...)
}

// dropUnhosted drops the indexes of shards that the node no longer has.
func (f *firing) dropUnhosted(hosted map[int]*Index) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for shard, x := range f.shards {
		if hosted[shard] != x {
			delete(f.shards, shard)
		}
	}
}
