package storeio

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// TimedStore applies a timeout to each read and write, so that a task that needs many of them fails only if it
// stops making progress.
type TimedStore struct {
	journal.Streams

	timeout *Timeout
	// completed counts the operations that the store has processed.
	completed atomic.Uint64
	// timedOut is set from a timeout until a page of events has been read.
	timedOut atomic.Bool
}

// NewTimedStore returns a wrapper that applies timeout to the operations of store.
func NewTimedStore(store journal.Streams, timeout *Timeout) *TimedStore {
	return &TimedStore{Streams: store, timeout: timeout}
}

// Completed returns the number of operations that the store has processed.
func (s *TimedStore) Completed() uint64 { return s.completed.Load() }

// begin returns the context of one operation. The caller must pass the operation's error to end.
//
// A read after a timeout gets the maximum time. A node that has just started does not know the store's latency, and
// would otherwise fill the queue with reads that it keeps abandoning.
func (s *TimedStore) begin(ctx context.Context, isRead bool) (timed context.Context, end func(error)) {
	began := time.Now()
	var cancel context.CancelFunc
	if isRead && s.timedOut.Load() {
		timed, cancel = context.WithTimeout(ctx, s.timeout.After+maxQueueing)
	} else {
		timed, cancel = context.WithCancel(s.timeout.Detached(ctx))
	}

	stop := context.AfterFunc(ctx, cancel)
	return timed, func(err error) {
		stop()
		if err != nil && timed.Err() != nil {
			s.timedOut.Store(true)
		}
		cancel()
		if Responded(err) {
			s.completed.Add(1)
			s.timeout.Completed(began)
		}
	}
}

// Snapshot implements journal.Streams.
func (s *TimedStore) Snapshot(ctx context.Context, st journal.Stream) (journal.Snapshot, bool, error) {
	ctx, end := s.begin(ctx, true)
	snap, ok, err := s.Streams.Snapshot(ctx, st)
	end(err)
	return snap, ok, err
}

// Read implements journal.Streams.
func (s *TimedStore) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	ctx, end := s.begin(ctx, true)
	page, err := s.Streams.Read(ctx, st, after, limit)
	end(err)
	if err == nil {
		s.timedOut.Store(false)
	}
	return page, err
}

// Append implements journal.Streams.
func (s *TimedStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	ctx, end := s.begin(ctx, false)
	results := s.Streams.Append(ctx, batch)
	err := journal.ErrUnknown
	if len(results) > 0 {
		err = results[0].Err
	}
	end(err)
	return results
}
