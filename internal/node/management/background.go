package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/wiring/scheduled"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// background implements httpapi.Background.
type background struct{ *Server }

// filterByType returns the items that implement T.
func filterByType[T, E any](items []E) (found []T) {
	for _, item := range items {
		if t, ok := any(item).(T); ok {
			found = append(found, t)
		}
	}
	return found
}

// findByName returns the reaction or schedule that has, or had, the name in a request.
func findByName[T any](all []T, q httpapi.Remedy, names func(T) (name, formerly string)) (found T, _ error) {
	var known []string
	for _, item := range all {
		name, formerly := names(item)
		if q.Name == name || q.Name == formerly {
			return item, nil
		}
		known = append(known, name)
	}
	return found, problem(http.StatusNotFound, q.Subject+"-unknown", "this node has no %s %.100q; it has: %s", q.Subject, q.Name, cmp.Or(strings.Join(known, ", "), "none"))
}

func reactionNames(r projection.ManagedReaction) (name, formerly string) {
	if r.CurrentName() == r.Name() {
		return r.Name(), ""
	}
	return r.CurrentName(), r.Name()
}

func unavailableError(err error, mayHaveRun bool) error {
	return &httpapi.Problem{Status: http.StatusServiceUnavailable, Code: "unavailable", Detail: err.Error(), Retryable: true, MayHaveRun: mayHaveRun}
}

// Reactions implements httpapi.Background.
func (b background) Reactions(ctx context.Context) (all []httpapi.ReactionStatus, _ error) {
	for _, r := range filterByType[projection.ManagedReaction](b.cfg.Projections) {
		status, err := reactionStatus(ctx, r)
		if err != nil {
			return nil, unavailableError(err, false)
		}
		all = append(all, status)
	}
	slices.SortFunc(all, func(a, b httpapi.ReactionStatus) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

// reactionStatus returns a reaction's lag, with its failing, rejected and skipped events.
func reactionStatus(ctx context.Context, r projection.ManagedReaction) (out httpapi.ReactionStatus, _ error) {
	s, err := r.Status(ctx)
	if err != nil {
		return out, err
	}
	omissions, err := r.Omissions(ctx)
	if err != nil {
		return out, err
	}

	out = httpapi.ReactionStatus{EntityType: s.EntityType, Events: []httpapi.ReactionEvent{}}
	out.Name, out.Formerly = reactionNames(r)
	var lag time.Duration
	out.Behind, out.More, lag = s.Behind()
	out.LagMs = lag.Milliseconds()
	if s.Defect != "" {
		out.Defect = s.Defect.Explain()
	}

	for i := range s.Slices {
		slice := &s.Slices[i]
		if slice.EventTime.After(out.LastEvent) {
			out.LastEvent = slice.EventTime
		}
		if e := slice.Stuck; e != nil {
			out.Events = append(out.Events, httpapi.ReactionEvent{State: "failing", Since: e.Since, Entity: e.Entity, Seq: e.Seq, Cause: e.Cause})
		}
	}

	for _, o := range slices.Backward(omissions) {
		e := httpapi.ReactionEvent{State: "rejected", Since: o.Time, Entity: o.Entity, Seq: o.Seq, Cause: o.Code}
		if o.Code == "" {
			e.State = "skipped"
		}
		out.Events = append(out.Events, e)
	}
	return out, nil
}

// Schedules implements httpapi.Background.
func (b background) Schedules(ctx context.Context) (all []httpapi.ScheduleStatus, _ error) {
	for _, m := range filterByType[scheduled.Managed](b.cfg.Entities) {
		s, err := m.Status(ctx)
		if err != nil {
			return nil, unavailableError(err, false)
		}
		out := httpapi.ScheduleStatus{Expression: s.Expression, Zone: s.Zone, Next: s.Next, Current: apiScheduleRun(s.Current), Last: apiScheduleRun(s.Last)}
		out.Name, out.Formerly = m.Names()
		all = append(all, out)
	}
	slices.SortFunc(all, func(a, b httpapi.ScheduleStatus) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

func apiScheduleRun(r *scheduled.Run) httpapi.ScheduleRun {
	if r == nil {
		return httpapi.ScheduleRun{}
	}
	state := "running"
	if r.Failures > 0 {
		state = "failing"
	}
	return httpapi.ScheduleRun{Due: r.Due, State: cmp.Or(r.Outcome, state), Manual: r.Manual, Failures: r.Failures, Cause: r.Cause, Finished: r.Finished}
}

// Remedy implements httpapi.Background.
func (b background) Remedy(ctx context.Context, q httpapi.Remedy) (string, error) {
	switch q.Subject {
	case "reaction":
		return b.remedyReaction(ctx, q)
	case "schedule":
		return b.remedySchedule(ctx, q)
	}
	return workflows(b).remedy(ctx, q)
}

func (b background) remedyReaction(ctx context.Context, q httpapi.Remedy) (change string, _ error) {
	r, err := findByName(filterByType[projection.ManagedReaction](b.cfg.Projections), q, reactionNames)
	if err != nil {
		return "", err
	}
	options, changed := projection.AdminOptions{Router: b.cfg.Router, DryRun: q.DryRun}, true
	event := fmt.Sprintf("event %d of %q", q.Seq, q.Entity)
	switch q.Operation {
	case "rerun":
		change = fmt.Sprintf("%s handles %s again", q.Name, event)
		changed, err = r.Rerun(ctx, projection.EventID{Entity: q.Entity, Seq: q.Seq}, q.Force, options)
	case "skip":
		change = fmt.Sprintf("%s skips %s, unless its next attempt succeeds", q.Name, event)
		err = skipStuckEvent(ctx, r, httpapi.ProjectionOrder{Entity: q.Entity, Seq: q.Seq, DryRun: q.DryRun})
	default:
		var s projection.Status
		if s, err = r.Status(ctx); err == nil && s.Defect != "" {
			change, err = fmt.Sprintf("%s no longer reports that it %s", q.Name, s.Defect.Explain()), r.Activate(ctx, options)
		}
	}

	if failed, ok := errors.AsType[*projection.RerunError](err); ok {
		return "", &httpapi.Problem{Status: http.StatusConflict, Code: "rerun-failed", Detail: "the function has run, but has not succeeded: " + failed.Err.Error(), MayHaveRun: true}
	}
	switch {
	case errors.Is(err, projection.ErrRejected), errors.Is(err, projection.ErrNotStuck):
		return "", problem(http.StatusConflict, "order-refused", "%v", err)
	case err != nil:
		return "", unavailableError(err, !q.DryRun)
	case !changed:
		return "", nil
	}
	return change, nil
}

func (b background) remedySchedule(ctx context.Context, q httpapi.Remedy) (change string, _ error) {
	m, err := findByName(filterByType[scheduled.Managed](b.cfg.Entities), q, scheduled.Managed.Names)
	if err != nil {
		return "", err
	}
	o := scheduled.Operation{Skip: q.Operation == "skip", Due: q.Due, DryRun: q.DryRun}
	changed, err := m.Operate(ctx, b.cfg.Regions, o)
	switch refusal, rejected := sharding.AsRefusal(err); {
	case rejected:
		return "", problem(http.StatusConflict, "order-refused", "%s", strings.TrimPrefix(refusal.Text, refusal.Code+": "))
	case err != nil:
		return "", unavailableError(err, !q.DryRun && sharding.MayHaveRun(err))
	case !changed:
		return "", nil
	case o.Skip:
		return fmt.Sprintf("%s skips its run for %s", q.Name, q.Due.Format(time.RFC3339)), nil
	}
	return fmt.Sprintf("%s starts a run for %s", q.Name, q.Due.Format(time.RFC3339)), nil
}
