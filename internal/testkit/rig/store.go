package rig

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// storeFault is what is wrong with the store, for one process or for all.
type storeFault struct {
	down  bool          // nothing is written: ErrUnavailable
	doubt float64       // share of writes whose outcome is not told: ErrUnknown
	slow  time.Duration // added to each call
	// interval is the time that the store needs for each read or append, one at a time.
	interval time.Duration
}

// store is the shared journal as one process sees it: slow, at times away, and at
// times silent about what became of a write.
type store struct {
	journal.Journal

	p *Process
}

// Unwrap tells what the store can do besides, such as erase.
func (s *store) Unwrap() journal.Journal { return s.Journal }

// fate of one call.
type fate struct {
	before, after time.Duration // how long the way there and back takes
	fault         error         // ErrUnavailable before anything was done
	doubt         bool          // the answer is lost
	lands         bool          // in doubt: it is done all the same
	late          time.Duration // in doubt: this long after the answer was given up
	frozenAfter   bool          // a paused process had sent it already
}

func (s *store) draw() fate {
	f := s.p.rig.faults.store(s.p)
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	rnd := s.p.rnd
	out := fate{
		before: time.Duration(rnd.IntN(1500)) * time.Microsecond, after: time.Duration(rnd.IntN(1500)) * time.Microsecond,
		frozenAfter: rnd.IntN(2) == 0,
	}
	out.before += f.slow * time.Duration(rnd.IntN(100)) / 100
	if f.down {
		out.fault = fmt.Errorf("%w: simulated outage", journal.ErrUnavailable)
	}

	if rnd.Float64() < f.doubt {
		out.doubt, out.lands = true, rnd.IntN(3) > 0
		if rnd.IntN(2) == 0 {
			out.late = time.Duration(rnd.IntN(2000)) * time.Millisecond
		}
	}
	return out
}

// queue waits until an overloaded store has served an operation on an entity and all
// earlier ones. If ctx is done first, the call that follows fails.
func (s *store) queue(ctx context.Context) {
	f := &s.p.rig.faults
	interval := f.store(s.p).interval
	if interval == 0 {
		return
	}
	f.mu.Lock()
	wait := max(time.Until(f.storeBusyUntil), 0) + interval
	f.storeBusyUntil = time.Now().Add(wait)
	f.mu.Unlock()
	Sleep(ctx, wait)
}

// call runs do with a random fate.
func call[T any](ctx context.Context, s *store, write bool, do func(ctx context.Context) (T, error)) (T, error) {
	return callWith(ctx, s, s.draw(), write, do)
}

// callWith runs do with the delays and faults of f. A write in doubt may happen after callWith has returned. A
// process that has been killed gets only errors.
func callWith[T any](ctx context.Context, s *store, f fate, write bool, do func(ctx context.Context) (T, error)) (T, error) {
	var zero T
	if !f.frozenAfter {
		s.p.AwaitThaw()
	}
	if !Sleep(ctx, f.before) {
		return zero, fmt.Errorf("%w: %w", journal.ErrUnavailable, ctx.Err())
	}
	if f.fault != nil {
		return zero, f.fault
	}
	if s.p.isGone() {
		return zero, journal.ErrClosed
	}

	if !write || !f.doubt {
		v, err := do(ctx)
		s.p.AwaitThaw()
		_ = Sleep(context.WithoutCancel(ctx), f.after)
		if s.p.isGone() {
			return zero, fmt.Errorf("%w: the process was killed", journal.ErrUnknown)
		}
		return v, err
	}

	if f.lands {
		late := func() { _, _ = do(context.WithoutCancel(ctx)) }
		if f.late == 0 {
			late()
		} else {
			s.p.rig.tasks.Go(func() { //nolint:contextcheck // the write lands although its caller has left
				_ = Sleep(context.Background(), f.late)
				late()
			})
		}
	}
	_ = Sleep(ctx, f.after)
	return zero, fmt.Errorf("%w: simulated", journal.ErrUnknown)
}

// Append implements journal.Streams. A batch takes one round trip, but it is not atomic, so each of its appends
// has its own faults.
func (s *store) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.queue(ctx)
	out := make([]journal.Result, len(batch))
	for i := range batch {
		f := s.draw()
		if i > 0 {
			f.before = 0
		}
		if i < len(batch)-1 {
			f.after = 0
		}
		res, err := callWith(ctx, s, f, true, func(ctx context.Context) (journal.Result, error) {
			return s.Journal.Append(ctx, batch[i:i+1])[0], nil
		})
		if err != nil {
			res = journal.Result{Err: err}
		}
		out[i] = res
	}
	return out
}

// AppendAtomic implements journal.Transactor.
func (s *store) AppendAtomic(ctx context.Context, batch []journal.Append) error {
	s.queue(ctx)
	_, err := call(ctx, s, true, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, journal.AppendAtomic(ctx, s.Journal, batch)
	})
	return err
}

// Read implements journal.Streams.
func (s *store) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	s.queue(ctx)
	return call(ctx, s, false, func(ctx context.Context) (journal.Page, error) { return s.Journal.Read(ctx, st, after, limit) })
}

// Tail implements journal.Tailer.
func (s *store) Tail(ctx context.Context, slice journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	return call(ctx, s, false, func(ctx context.Context) (journal.TailPage, error) { return s.Journal.Tail(ctx, slice, after, limit) })
}

// TailSlices implements journal.SlicesTailer.
func (s *store) TailSlices(ctx context.Context, entityType string, after map[int]journal.Offset, limit int) (map[int]journal.TailPage, error) {
	return call(ctx, s, false, func(ctx context.Context) (map[int]journal.TailPage, error) {
		return journal.TailSlices(ctx, s.Journal, entityType, after, limit)
	})
}

// found is a value that may not be there.
type found[T any] struct {
	value T
	ok    bool
}

// Snapshot implements journal.Streams.
func (s *store) Snapshot(ctx context.Context, st journal.Stream) (journal.Snapshot, bool, error) {
	s.queue(ctx)
	f, err := call(ctx, s, false, func(ctx context.Context) (found[journal.Snapshot], error) {
		v, ok, err := s.Journal.Snapshot(ctx, st)
		return found[journal.Snapshot]{v, ok}, err
	})
	return f.value, f.ok, err
}

// Command implements journal.Streams.
func (s *store) Command(ctx context.Context, st journal.Stream, id string) (journal.Command, bool, error) {
	s.queue(ctx)
	f, err := call(ctx, s, false, func(ctx context.Context) (found[journal.Command], error) {
		v, ok, err := s.Journal.Command(ctx, st, id)
		return found[journal.Command]{v, ok}, err
	})
	return f.value, f.ok, err
}

// Claim implements journal.Streams.
func (s *store) Claim(ctx context.Context, sh journal.Shard, generation, epoch uint64, owner string) (journal.Token, error) {
	return call(ctx, s, true, func(ctx context.Context) (journal.Token, error) {
		return s.Journal.Claim(ctx, sh, generation, epoch, owner)
	})
}

// ReadClaim implements journal.Arbiter.
func (s *store) ReadClaim(ctx context.Context, cluster string) (journal.Claim, error) {
	return call(ctx, s, false, func(ctx context.Context) (journal.Claim, error) { return s.Journal.ReadClaim(ctx, cluster) })
}

// SwapClaim implements journal.Arbiter.
func (s *store) SwapClaim(ctx context.Context, cluster string, old uint64, next journal.Claim) (journal.Claim, bool, error) {
	f, err := call(ctx, s, true, func(ctx context.Context) (found[journal.Claim], error) {
		v, ok, err := s.Journal.SwapClaim(ctx, cluster, old, next)
		return found[journal.Claim]{v, ok}, err
	})
	return f.value, f.ok, err
}

// Close implements journal.Journal; the store outlives the process.
func (s *store) Close() error { return nil }
