package persistence

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/sweep"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// This file keeps Renew and KeepEvents from deleting events that a projection needs. For Expire, the sweep runs the same check.

const (
	// renewWait is the longest time for which one attempt of Renew waits for projections. It is short, because the
	// entity serves no other call while it waits, and a reaction may be waiting for such a call.
	renewWait = 2 * time.Second
	// checkTimeout limits the checks for KeepEvents and Erase, which must not delay a command for long.
	checkTimeout = time.Second
	// retentionBackoff is how long KeepEvents skips a slice after a check has failed.
	retentionBackoff = 10 * time.Second
	// stoppedWarningEvery is the shortest interval between a type's warnings that KeepEvents waits for a stopped projection.
	stoppedWarningEvery = time.Minute
)

// delayedTail is a store whose slices may lack recent events, such as DynamoDB.
type delayedTail interface {
	AwaitTail(ctx context.Context, s journal.Stream) error
}

// deletionUpTo describes the deletion of the entity's events up to last.
func (e *entity) deletionUpTo(last uint64) sweep.Deletion {
	st := e.stream()
	d := sweep.Deletion{Slice: st.Slice(), Last: map[string]uint64{st.ID: last}}
	if delayed, ok := journal.As[delayedTail](e.typ.store); ok {
		d.AwaitTail = func(ctx context.Context) error { return delayed.AwaitTail(ctx, st) }
	}
	return d
}

// awaitProjections returns nil once all projections have handled the entity's events, so that the Renew command c may run.
func (e *entity) awaitProjections(ctx context.Context, c *sharding.Call) error {
	patience := renewWait
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2) // leave time to report that the command did not run
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	d := e.deletionUpTo(e.seq)
	d.CommandID = c.CommandID
	var cause error
	for backoff := (wait.Backoff{Min: 5 * time.Millisecond, Max: 200 * time.Millisecond}); ; {
		err := e.typ.sweeps.CheckHandled(ctx, d)
		if cause == nil || ctx.Err() == nil { // a check that ran out of time does not know the cause
			cause = err
		}

		switch {
		case err == nil:
			return nil
		case errors.Is(err, sweep.ErrOvertaken):
			return sharding.Reject("later-events")
		case !wait.Sleep(ctx, backoff.Next()):
			return sharding.Errorf(sharding.Unavailable, "the command did not start, because it would delete events and %s", cause.Error())
		}
	}
}

// warnOfErasure logs if a reaction has not finished the events that the Erase command c deletes. An erasure does not wait,
// because its purpose is to prevent any further use of the events.
func (e *entity) warnOfErasure(ctx context.Context, c *sharding.Call) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()

	d := e.deletionUpTo(e.seq)
	d.CommandID, d.SkipViews, d.AwaitTail = c.CommandID, true, nil
	if err := e.typ.sweeps.CheckHandled(ctx, d); err != nil {
		e.typ.log.WarnContext(ctx, "entity is erased, and a reaction may not have finished its events",
			slog.String("entity_type", e.typ.name), slog.String("entity_id", e.activation.ID), slog.Any("error", err))
	}
}

// retentionPauses limits the cost of KeepEvents while a projection is behind, or its database is unavailable.
type retentionPauses struct {
	mu       sync.Mutex
	until    [journal.Slices]time.Time
	warnedAt time.Time
}

// mayDropEvents reports whether all projections are known to have handled the entity's events up to last.
func (e *entity) mayDropEvents(ctx context.Context, last uint64, now time.Time) bool {
	d, pauses := e.deletionUpTo(last), &e.typ.retentionPauses
	pauses.mu.Lock()
	paused := now.Before(pauses.until[d.Slice.Index])
	pauses.mu.Unlock()
	if paused {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	err := e.typ.sweeps.CheckHandled(ctx, d)
	if err == nil {
		return true
	}

	// A timeout pauses all slices, so that an unresponsive database delays only few commands.
	pauses.mu.Lock()
	for i := range pauses.until {
		if i == d.Slice.Index || ctx.Err() != nil {
			pauses.until[i] = now.Add(retentionBackoff)
		}
	}

	// A running projection reports its own problems, but a stopped one cannot.
	level := slog.LevelDebug
	if errors.Is(err, sweep.ErrStopped) && now.Sub(pauses.warnedAt) >= stoppedWarningEvery {
		level, pauses.warnedAt = slog.LevelWarn, now
	}
	pauses.mu.Unlock()

	e.typ.log.Log(ctx, level, "old events are kept for a view or reaction", slog.String("entity_type", e.typ.name), slog.Any("error", err))
	return false
}
