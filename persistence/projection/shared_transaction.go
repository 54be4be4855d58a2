package projection

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

const (
	// maxFullReads is the number of reads in a row without reaching the end after which the slices of a process
	// count as behind.
	maxFullReads = 10
	// sharedGather is the default of Config.Gather for a view whose transactions run concurrently, as in PostgreSQL.
	sharedGather = 50 * time.Millisecond
)

// sharedTransaction follows the slices of a process that have caught up. It reads them all with one request, and handles
// the new events in as few transactions as the load allows (see shared.go).
//
//	follower: ... --> its slice has caught up --> followShared --> claim --> ...
//	                                                   | an error, or the slices are behind
//	                                                   +--> the affected slices, each by its follower
//
// A slice rejoins when its follower has caught up. A stuck follower does not, so a failing event affects only one
// shared transaction.
type sharedTransaction struct {
	*engine
	process daemon.Process
	view    turnsView[any]
	slots   chan struct{}
	wakeup  wait.Signal
	joins   chan *follower
	// readAt is the time of the last read.
	readAt time.Time
	gather time.Duration
	// members has the followers that have joined.
	members []*follower

	// transactions tracks the goroutines that send to results. busy has a bit for each slice without its result.
	transactions sync.WaitGroup
	results      chan sharedResult
	busy         uint64
	// leaving has a bit for each busy slice that then returns to its follower.
	leaving uint64
	// retried has a bit for each slice whose last transaction exceeded the time limit.
	retried uint64
	// cost is the recent time of the handler per event.
	cost time.Duration
	// separation decides whether slices may share transactions.
	separation separation
}

// turnsView is a view that can move several slices in one transaction.
type turnsView[Tx any] interface {
	// takesTurns reports whether transactions wait for each other in any case. If not, shared
	// transactions have a time limit, so that a slow handler delays other slices only briefly.
	takesTurns() bool
	// updateAll is View.Update for several slices. If idle is not 0, a database server aborts the transaction after
	// it has received no statement for that long, instead of at the deadline of ctx.
	updateAll(ctx context.Context, moves []move, idle time.Duration, f func(ctx context.Context, tx Tx) error) error
	// emptyLog removes deleted data from the log of the database. It is called while there are no events.
	emptyLog(ctx context.Context)
}

// move is a change of a slice's position.
type move struct {
	Key
	held     journal.Token
	from, to Position
}

// newSharedTransaction returns nil if each slice should be followed separately.
func newSharedTransaction(ctx context.Context, eng *engine, p daemon.Process, slots chan struct{}) *sharedTransaction {
	view := eng.cfg.turns
	if view == nil {
		return nil
	}
	if _, err := journal.TailSlices(context.WithoutCancel(ctx), eng.store, eng.cfg.Source.Name(), nil, 0); errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	gather := eng.cfg.Gather
	if gather == 0 && !view.takesTurns() {
		gather = min(sharedGather, eng.cfg.PollTo)
	}
	return &sharedTransaction{
		engine: eng, gather: gather, process: p, view: view, slots: slots, wakeup: wait.NewSignal(), joins: make(chan *follower),
		results: make(chan sharedResult, journal.Slices), // a slice is in at most one result, so sending never blocks
	}
}

// followShared passes the slice to the process's sharedTransaction, and blocks until that releases it. It returns
// false if the slice cannot join.
func (f *follower) followShared(ctx context.Context) bool {
	if f.shared == nil || f.stuck != nil {
		return false
	}
	select {
	case f.shared.joins <- f:
		<-f.leftShared
		return true
	case <-ctx.Done():
		return false
	}
}

// bit returns the slice's bit in a set of slices.
func (f *follower) bit() uint64 { return 1 << f.key.Slice }

// releaseSlices returns a set of slices to their followers.
func (t *sharedTransaction) releaseSlices(set uint64) {
	t.members = slices.DeleteFunc(t.members, func(f *follower) bool {
		if set&f.bit() == 0 {
			return false
		}
		f.leftShared <- struct{}{}
		return true
	})
}

// run follows the slices that join, until ctx is done. The process has the slices in the range [from, to).
func (t *sharedTransaction) run(ctx context.Context, from, to int) {
	for i := from; i < to; i++ {
		defer t.bell.Listen(journal.Slice{Type: t.cfg.Source.Name(), Index: i}, t.wakeup)()
	}
	defer t.pollers.OnRecheck(t.cfg.Source.Name(), t.wakeup)()
	defer t.releaseSlices(^uint64(0))
	defer t.transactions.Wait()

	poll := wait.Backoff{Min: t.cfg.PollFrom, Max: t.cfg.PollTo, Jitter: pollJitter}
	next := time.NewTimer(t.cfg.PollTo)
	defer next.Stop()
	bell := t.wakeup  // nil while the next read waits for more events or for transactions
	var due time.Time // the earliest time of that read
	fullReads := 0

	for {
		select {
		case <-ctx.Done():
			return
		case f := <-t.joins:
			t.members = append(t.members, f)
			if len(f.wakeup)+len(f.recheck) > 0 { // events may have come after the follower's last read
				t.wakeup.Notify()
			}
			continue
		case r := <-t.results:
			t.finish(r)
			if t.busy == 0 || bell != nil { // reads have omitted these slices
				bell = nil
				poll.Reset()
				next.Reset(time.Until(due))
			}
			continue
		case <-bell:
			poll.Reset() // the events may not be visible yet
		case <-next.C:
		}

		select {
		case <-t.wakeup: // the next read gets the events that it announced
		default:
		}
		out, more := t.step(ctx)
		bell, due = t.wakeup, t.readAt.Add(t.gather)

		// After maxFullReads consecutive reads that do not reach the end, the slices are behind and return to their
		// followers. Busy slices leave when their transactions finish.
		if !more {
			fullReads = 0
		} else {
			fullReads, due = fullReads+1, t.readAt
			if fullReads == maxFullReads {
				t.releaseSlices(^t.busy)
				t.leaving, fullReads = t.busy, 0
			}
		}

		// Choose what triggers the next read. If transactions take turns, a started one must deliver its result first.
		switch {
		case out == failed:
			t.releaseSlices(^t.busy)
			next.Reset(t.cfg.PollTo)
		case out == moved && t.view.takesTurns():
			bell = nil
			next.Stop()
		case out == moved: // a slow transaction delays the other slices only briefly
			bell = nil
			poll.Reset()
			next.Reset(max(time.Until(due), sharedTime))
		case more:
			next.Reset(0)
		default:
			if len(t.members) > 0 && t.view.takesTurns() {
				t.view.emptyLog(ctx)
			}
			next.Reset(poll.Next())
		}
	}
}

// step reads the slices that are not busy, and starts the transactions for their events. It returns moved if it has
// started any, and reports whether there are more events.
func (t *sharedTransaction) step(ctx context.Context) (out outcome, more bool) {
	free := slices.DeleteFunc(slices.Clone(t.members), func(f *follower) bool { return t.busy&f.bit() != 0 })
	if len(free) == 0 {
		return idle, false
	}
	changes, more, err := t.read(ctx, free)
	switch {
	case err != nil: // the followers report it
		return failed, false
	case len(changes) == 0:
		return idle, more
	}
	t.start(ctx, changes, more)
	return moved, more
}

// read returns the changes of some slices, and reports whether there are more events.
func (t *sharedTransaction) read(ctx context.Context, free []*follower) (changes []sliceChange, more bool, _ error) {
	select {
	case t.slots <- struct{}{}:
		defer func() { <-t.slots }()
	case <-ctx.Done():
		return nil, false, ctx.Err()
	}

	if !t.process.Valid() {
		return nil, false, errNotOwner
	}
	ctx, cancel := context.WithTimeout(ctx, t.cfg.Timeout)
	defer cancel()

	after := make(map[int]journal.Offset, len(free))
	for _, f := range free {
		after[f.key.Slice] = f.readOffset
	}
	pages, err := journal.TailSlices(ctx, t.store, t.cfg.Source.Name(), after, t.cfg.sharedReadSize(t.process.Count))
	t.readAt = time.Now()
	if err != nil {
		return nil, false, err
	}

	storeOffsets := false
	for _, f := range free {
		page := pages[f.key.Slice]
		more = more || page.More
		if len(page.Events) == 0 {
			f.clearLag()
			f.readOffset = page.Next
			storeOffsets = storeOffsets || f.shouldStoreOffset()
		}
	}

	for _, f := range free {
		c := sliceChange{follower: f, move: move{f.key, f.token, f.stored, f.stored}}
		switch page := pages[f.key.Slice]; {
		case len(page.Events) > t.cfg.Batch: // too many for one transaction, so the slice is behind
			t.releaseSlices(f.bit())
			continue
		case len(page.Events) > 0:
			if c.events, c.move.to, err = f.decodePage(ctx, page); err != nil {
				return nil, false, err
			}
			f.setLag(page)
		case storeOffsets && f.readOffset != f.stored.Offset: // store the offsets of all slices together
			c.move.to.Offset = f.readOffset
		default:
			continue
		}
		changes = append(changes, c)
	}
	return changes, more, nil
}
