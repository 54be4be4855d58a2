package workflow

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// A workflow stores the addresses of the steps that wait for it. When it has finished, it keeps its reminder
// until all of them have stored its result, so a crash does not lose a wakeup. It is not erased before that either.

const (
	// maxWatchers limits the approximate size of a workflow's watchers, in bytes.
	maxWatchers = 64 << 10
	// notifyFor is how long after its end a workflow tries to wake watchers that it cannot reach.
	notifyFor = 10 * time.Minute
)

// watched is the reply to a step that asks to be woken.
type watched struct {
	// Outcome is set if the workflow has finished.
	Outcome *history.Outcome `json:"outcome,omitempty"`
	// Wakes is set if the workflow has stored the step's address.
	Wakes bool `json:"wakes,omitempty"`
}

func decideWatch(r persistence.Result[history.History], a history.Address) ([]history.Event, error) {
	return []history.Event{r.State.WatchersEvent([]history.Address{a})}, nil
}

func decideNotified(r persistence.Result[history.History], _ string) ([]history.Event, error) {
	return []history.Event{r.State.WatchersEvent(nil)}, nil
}

// handleWatch adds a watcher if that is necessary and possible.
func (r *runner) handleWatch(ctx context.Context, c *sharding.Call) (any, error) {
	a, _ := c.Request.(history.Address)
	h, err := r.state(ctx)
	size := 0
	for _, w := range h.Watchers {
		size += len(w.Type) + len(w.ID) + len(w.Place) + 4*ticketLen
	}

	switch {
	case err != nil:
		return nil, err
	case h.Begun == nil:
		return nil, ErrNotFound
	case h.End != nil:
		return watched{Outcome: &h.End.Outcome}, nil
	case r.checkStall() != nil:
		return watched{}, nil //nolint:nilerr // the caller then asks for the result, and gets that error
	case slices.Contains(h.Watchers, a):
		return watched{Wakes: true}, nil
	case size >= maxWatchers || wakeMethodOf(a, r.activation.Router) == nil:
		return watched{}, nil
	}
	return r.forwardToEntity(ctx, c)
}

// notifyWatchers starts to wake the watchers of a finished workflow. After a failure, the reminder calls it again.
func (r *runner) notifyWatchers(h *history.History) {
	if len(h.Watchers) == 0 || !r.notifying.CompareAndSwap(false, true) {
		return
	}
	b, watchers, key := r.hosted, h.Watchers, h.Begun.Key
	overdue := b.now().Sub(fromMillis(h.End.At)) > notifyFor
	go func() {
		defer r.notifying.Store(false)
		var failed atomic.Bool
		forEachConcurrently(len(watchers), func(i int) {
			if state := sendWakeup(b.life, watchers[i], r.activation.Router, wakeDone); state < wakeDone && (state != wakeMissed || !overdue) {
				failed.Store(true)
			}
		})
		if !failed.Load() {
			_, _ = b.notified.Ask(b.life, r.activation.Router, r.activation.ID, key)
		}
	}()
}

// handleNotified removes the watchers of the finished workflow with the given key, and performs a pending erasure.
func (r *runner) handleNotified(ctx context.Context, c *sharding.Call) (any, error) {
	h, err := r.state(ctx)
	if err != nil || h.End == nil || len(h.Watchers) == 0 || c.Request != h.Begun.Key {
		return struct{}{}, err
	}
	if h.Erased() {
		c = &sharding.Call{Method: r.hosted.defs[r.hosted.erase.Name()], Request: struct{}{}}
		r.live.set(history.History{}, nil)
	}
	return r.forwardToEntity(ctx, c)
}

var errWatched = errors.New("nothing was erased: other workflows have not received the result yet")

// delayErasure returns an error that makes Erase try again if watchers still need the workflow's result.
func (r *runner) delayErasure(ctx context.Context) error {
	h, err := r.state(ctx)
	if err != nil || h.End == nil || len(h.Watchers) == 0 {
		return err
	}
	return sharding.Later(func(answer func(any, error)) {
		time.AfterFunc(firstPause, func() { answer(nil, &sharding.Error{Code: sharding.Timeout, Err: errWatched}) })
	})
}
