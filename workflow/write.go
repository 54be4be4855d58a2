package workflow

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

func newKey() string { return rand.Text() }

// report is one write of a run. It is sent to the entity's mailbox.
type report struct {
	// Run identifies the run, and Number counts the writes of this round. So a delayed write of an earlier
	// run does not get between the steps of this one, and a write whose reply was lost is not stored twice.
	Run    string           `json:"run"`
	Number int              `json:"number"`
	Steps  []history.Record `json:"steps,omitempty"`
	// Due: the run ends until this time, unless the workflow has messages that the run does not know.
	Due          int64          `json:"due,omitempty"`
	MessageCount int            `json:"told,omitempty"`
	Block        *history.Block `json:"block,omitempty"`
	End          *history.End   `json:"end,omitempty"`
	// Again is the input of the next round.
	Again *history.Value `json:"again,omitempty"`
}

// written is the reply to a report.
type written struct {
	Writes int   `json:"writes"`
	Due    int64 `json:"due"`
	// Moved asks a detached run to hand over its work.
	Moved bool `json:"moved,omitempty"`
}

func reportReply(r persistence.Result[history.History]) written { return writtenOf(r.State) }

func writtenOf(h history.History) written { return written{Writes: h.Writes, Due: h.Due} }

func decideReport(r persistence.Result[history.History], q report) ([]history.Event, error) {
	h := &r.State
	switch {
	case h.Begun != nil && q.Number == h.Writes:
		return nil, nil
	case h.Begun == nil || h.End != nil || q.Number != h.Writes+1:
		return nil, errReplaced
	case q.MessageCount != h.MessageCount:
		q.Due = 0
	}

	if len(q.Steps) == 0 && q.Due == 0 && q.Block == nil && q.End == nil {
		return nil, nil
	}
	if len(q.Steps) == 0 {
		q.Steps = nil
	}
	return []history.Event{{Steps: q.Steps, Due: q.Due, Block: q.Block, End: q.End}}, nil
}

// decideAgain returns the new history with which a workflow starts its next round.
func decideAgain(h history.History, q report) ([]history.Event, error) {
	if h.Begun == nil || h.End != nil || q.Again == nil || q.Number != h.Writes+1 {
		return nil, errReplaced
	}
	events := history.WithSecret(h.Secret, history.Event{Begun: h.Begun.Next(q.Again, q.Due), Signals: h.UnreceivedSignals(q.Steps), Cancel: h.Cancel})
	if len(h.Watchers) > 0 && fitsInto(MaxValue, events) { // otherwise the write could be too large, and the watchers poll
		events = append(events, h.KeepWatchers()...)
	}
	return events, nil
}

// writer stores the steps of a run. Steps of several branches share a write.
type writer struct {
	pending []history.Record
	// queued counts all records that were ever in pending, and stored those that are durable.
	queued, stored int
	// results is the value of queued after the latest outcome of a Step.
	results int
	// sending is the write in progress, or nil.
	sending *report
	changed chan struct{} // closed when a write ends
	// number of the last write.
	number int
}

// enqueue adds a record to the next write.
func (x *execution) enqueue(r history.Record) {
	x.mu.Lock()
	x.addPending(r)
	x.mu.Unlock()
}

// addPending is enqueue for callers that hold the lock.
func (x *execution) addPending(r history.Record) {
	if o := x.order; o != nil && !isClosed(o.replayed) { // the code may not match the history
		o.withheld = append(o.withheld, r)
		return
	}
	x.pending = append(x.pending, r)
	x.queued++
}

// nextBatch returns the number of pending records that go into the next write, and their approximate size.
func (w *writer) nextBatch() (n, size int) {
	for ; n < len(w.pending); n++ {
		r := &w.pending[n]
		next := size + r.Size() + len(r.Omitted) + len(r.Name) + len(r.Text) + 100
		if n > 0 && next > history.MaxWrite {
			break
		}
		size = next
	}
	return n, size
}

// size returns the size of the result, the next input or the suspension record.
func (r *report) size() int {
	switch {
	case r.End != nil:
		return r.End.Size()
	case r.Again != nil:
		return r.Again.Size()
	case len(r.Steps) > 0:
		return r.Steps[0].Size()
	}
	return 0
}

// write stores all pending records, and r. It returns the reply to the write with r. If the run has stopped, it
// does not return.
func (x *execution) write(r report) written {
	if x.replay != nil {
		return x.replay.write(x, r)
	}
	last, ok := x.tryWrite(r)
	if !ok {
		unwind()
	}
	return last
}

// tryWrite is like write, but returns false if the run has stopped.
func (x *execution) tryWrite(r report) (last written, ok bool) {
	x.mu.Lock()
	upto := x.queued
	// A report that stops the run needs a write even if no records are pending.
	for reportPending := r.Due != 0 || r.Block != nil || r.End != nil || r.Again != nil; reportPending || x.stored < upto; {
		// Only one write is in flight. It may contain this goroutine's records, so check again afterwards.
		if x.sending != nil {
			changed := x.changed
			x.mu.Unlock()
			select {
			case <-changed:
			case <-x.life.Done():
				return last, false
			}
			x.mu.Lock()
			continue
		}

		// r must follow all pending records. It shares a write with the last of them if both fit.
		n, size := x.nextBatch()
		batch := report{Steps: x.pending[:n:n]}
		if reportPending && n == len(x.pending) && (n == 0 || r.size() == 0 || size+r.size() <= history.MaxWrite) {
			batch, reportPending = r, false
			batch.Steps = append(x.pending[:n:n], r.Steps...) //nolint:gocritic // pending must not change
		}

		batch.Run, batch.Number = x.name, x.number+1
		x.pending, x.sending, x.changed = x.pending[n:], &batch, make(chan struct{})
		x.mu.Unlock()

		answer, ok := x.send(batch)

		x.mu.Lock()
		x.sending, last = nil, answer
		if ok {
			x.number = answer.Writes
			x.stored += n
		} else {
			x.end()
		}
		close(x.changed)
		x.wakeup.Notify()
		if !ok {
			x.mu.Unlock()
			return last, false
		}
	}

	x.mu.Unlock()
	return last, true
}

// send stores a report, with retries. It returns false if the run or its node has stopped, or the run has been replaced.
func (x *execution) send(q report) (written, bool) {
	retry := wait.Backoff{Min: 10 * time.Millisecond, Max: time.Second}
	for {
		x.awaitAttached(x.mailbox)
		ctx := x.mailbox
		if ctx.Err() != nil {
			ctx = x.life
		}
		// The entity forgets a run after storing its last write, so it does not end that run when the node stops.
		if x.isStopped() || x.hosted.life.Err() != nil {
			return written{}, false
		}

		answer, err := x.sendOnce(ctx, q)
		if err == nil || errors.Is(err, errReplaced) {
			return answer, err == nil
		}
		if code := sharding.CodeOf(err); code == sharding.TooLarge || code == sharding.Failed {
			x.hosted.log.Warn("workflow cannot be written", slog.String("entity_type", x.hosted.name), slog.String("entity_id", x.activation.ID), slog.Any("error", err))
		}
		wait.Sleep(ctx, retry.Next())
	}
}

// sendOnce passes a report to the workflow's entity. ctx is x.mailbox until that is closed, and then x.life.
func (x *execution) sendOnce(ctx context.Context, q report) (written, error) {
	if ctx == x.life {
		d := finalWrite{q, make(chan finalAnswer, 1)}
		select {
		case x.finalWrites <- d:
			got := <-d.answer
			return got.written, got.err
		case <-x.entityGone:
		}
	}
	m := x.hosted.write
	if q.Again != nil {
		m = x.hosted.again
	}
	return m.Ask(ctx, x.activation.Router, x.activation.ID, q) // for sharding.DefaultTimeout
}

// stepKey returns the key of a step for other services. It is the same at each attempt, and no other step of
// any workflow has it.
func (x *execution) stepKey(place string) string { return x.initial.Begun.StepKey(place) }
