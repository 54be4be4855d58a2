package schedule

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/rerun"
	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/wiring/scheduled"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

var _ scheduled.Managed = (*runner)(nil)

// Names implements scheduled.Managed.
func (r *runner) Names() (name, formerly string) { return r.schedule.name, r.schedule.Formerly }

// Status implements scheduled.Managed. It shows the expression in effect, which another release may have stored.
func (r *runner) Status(ctx context.Context) (scheduled.Status, error) {
	s, st := &r.schedule, r.schedule.stream()
	p := progress{Done: time.Now(), Expression: s.expression, Zone: s.zone}
	if _, _, err := record.Latest(ctx, r.store, record.ForReading(st.Type, st.ID), &p); err != nil {
		return scheduled.Status{}, fmt.Errorf("read the progress of schedule %q: %w", s.name, err)
	}
	status := scheduled.Status{Expression: p.Expression, Zone: p.Zone, Current: p.Current, Last: p.Last}
	if p.Current != nil && !p.Current.Manual {
		p.Done = p.Current.Due
	}
	if c, err := parse(p.Expression, p.Zone); err == nil {
		status.Next = c.next(p.Done)
	}
	return status, nil
}

// Operate implements scheduled.Managed.
func (r *runner) Operate(ctx context.Context, router sharding.Router, o scheduled.Operation) (bool, error) {
	return r.operate.Ask(ctx, router, "0", o)
}

// request is an operation on its way to the goroutine that owns the schedule's progress.
type request struct {
	scheduled.Operation

	reply chan response
}

type response struct {
	changed bool
	err     error
}

// handleOperation is the handler of runner.operate.
func (r *runner) handleOperation(ctx context.Context, _ daemon.Process, o scheduled.Operation) (bool, error) {
	q := request{o, make(chan response, 1)}
	select {
	case r.requests <- q:
		result := <-q.reply
		return result.changed, result.err
	case <-ctx.Done():
		return false, sharding.Errorf(sharding.Unavailable, "the schedule is not running, or is waiting for a canceled call: %w", ctx.Err())
	}
}

// serveOperation performs an operation and replies to it. It returns an error only if the journal has failed.
func (o *owner) serveOperation(ctx context.Context, q request) (err error) {
	due := q.Due.Truncate(time.Second)
	run, rejection := o.decideRun(due, q.AnyTime)
	if q.Skip {
		run, rejection = o.decideSkip(due)
	}

	switch {
	case run == nil || q.DryRun:
	case q.Skip:
		if err = o.rec.finish(ctx, *run, scheduled.Skipped); err == nil {
			o.failure.Store(nil)
			o.log.WarnContext(ctx, "run of a schedule was skipped by an operator", slog.Time("due", due))
		}
	default:
		o.finished.Store(nil)
		err = o.rec.setCurrent(ctx, *run)
	}
	if err != nil {
		rejection = sharding.Errorf(sharding.Lost, "%w", err)
	}
	q.reply <- response{run != nil, rejection}
	return err
}

func reject(format string, args ...any) error {
	return fmt.Errorf("%w: %s", scheduled.ErrRejected, fmt.Sprintf(format, args...))
}

// decideSkip returns the run to skip, or nil if it has been skipped already.
func (o *owner) decideSkip(due time.Time) (*scheduled.Run, error) {
	next, last := o.rec.Current, o.rec.Last
	if next == nil {
		next = &scheduled.Run{Due: o.calendar.next(o.rec.Done)}
	}
	switch {
	case next.Due.Equal(due):
		return next, nil
	case last != nil && last.Due.Equal(due) && last.Outcome == scheduled.Skipped:
		return nil, nil
	}
	return nil, reject("only the first unfinished run can be skipped, which is the one for %s", o.formatTime(next.Due))
}

// decideRun returns the run to add, or nil if it has been added already.
func (o *owner) decideRun(due time.Time, anyTime bool) (*scheduled.Run, error) {
	current, last, now := o.rec.Current, o.rec.Last, time.Now()
	next := o.calendar.next(o.rec.Done)
	switch {
	case current != nil && current.Manual && current.Due.Equal(due), last != nil && last.Due.Equal(due) && last.Outcome == scheduled.Succeeded:
		return nil, nil
	case current != nil:
		return nil, reject("the run for %s is unfinished: wait for it, or skip it", o.formatTime(current.Due))
	case anyTime: // a test simulates an occurrence
	case due.After(now.Add(maxSleep)): // allows for the operator's clock
		return nil, reject("the time must not be in the future; got %s", o.formatTime(due))
	case !next.IsZero() && !next.After(later(now, due)):
		return nil, reject("the run for %s is about to start", o.formatTime(next))
	case now.Sub(due) > rerun.Window:
		return nil, reject("the time must be within the last %d days, or commands could run twice", rerun.Window/(24*time.Hour))
	}
	return &scheduled.Run{Due: due, Manual: true, Cluster: o.cluster}, nil
}

func (o *owner) formatTime(t time.Time) string { return t.In(o.calendar.zone).Format(time.RFC3339) }
