package management

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// projections returns the status of each projection. It reads them in parallel, because each takes a
// query of its view and of the journal.
func (s *Server) projections(ctx context.Context) ([]httpapi.ProjectionStatus, error) {
	out := make([]httpapi.ProjectionStatus, len(s.cfg.Projections))
	errs := make([]error, len(s.cfg.Projections))
	var wg sync.WaitGroup
	for i, p := range s.cfg.Projections {
		wg.Go(func() {
			status, err := p.Status(ctx)
			out[i], errs[i] = projectionStatus(status), err
			_, out[i].Reaction = p.(projection.ManagedReaction)
			if m, ok := p.(projection.Managed); ok && err == nil && status.Building() {
				var progress projection.Progress
				progress, errs[i] = m.Progress(ctx)
				out[i].Building = &httpapi.ProjectionProgress{Handled: progress.Handled, Total: progress.Total, RemainingMs: progress.Remaining.Milliseconds()}
			}
		})
	}
	wg.Wait()
	return out, errors.Join(errs...)
}

func projectionStatus(s projection.Status) httpapi.ProjectionStatus {
	out := httpapi.ProjectionStatus{Name: s.Name, Version: s.Version, Active: s.Active, EntityType: s.EntityType, Defect: string(s.Defect)}
	var lag time.Duration
	out.Behind, out.More, lag = s.Behind()
	out.LagMs = lag.Milliseconds()
	for i := range s.Slices {
		slice := &s.Slices[i]
		entry := httpapi.ProjectionSlice{Slice: slice.Slice, Behind: slice.Behind, More: slice.More, LagMs: slice.Lag.Milliseconds()}
		out.Skipped += slice.Skipped
		if slice.Stuck != nil {
			entry.StuckEntity, entry.StuckSeq = slice.Stuck.Entity, slice.Stuck.Seq
			entry.Stuck = (&projection.StuckError{Key: slice.Key, Stuck: *slice.Stuck}).Error()
		}
		out.Slices = append(out.Slices, entry)
	}
	return out
}

// orderProjection performs an admin operation on a projection of this node's program.
func (s *Server) orderProjection(ctx context.Context, o httpapi.ProjectionOrder) (change string, err error) {
	about := fmt.Sprintf("%s/v%d", o.Name, o.Version)
	var view projection.Managed
	for _, p := range s.cfg.Projections {
		if p.Name() == o.Name && p.Version() == o.Version {
			view, _ = p.(projection.Managed)
		}
	}

	if view == nil {
		return "", &httpapi.Problem{Status: http.StatusNotFound, Code: "projection-unknown", Detail: fmt.Sprintf("this node has no view %.100q", about)}
	}
	options := projection.AdminOptions{Router: s.cfg.Regions, DryRun: o.DryRun}
	switch o.Operation {
	case "skip":
		change, err = fmt.Sprintf("%s skips event %d of %q", about, o.Seq, o.Entity), skipStuckEvent(ctx, view, o)
	case "rebuild":
		change, err = about+" is emptied and built again from the first event", view.Rebuild(ctx, options)
	default:
		var status projection.Status
		if status, err = view.Status(ctx); err != nil || status.Active != o.Version || status.Defect != "" { // Activate may work if Status fails
			change, err = about+" is the active version", view.Activate(ctx, options)
		}
	}

	switch {
	case err == nil:
		return change, nil
	case errors.Is(err, projection.ErrRejected), errors.Is(err, projection.ErrNotStuck):
		return "", &httpapi.Problem{Status: http.StatusConflict, Code: "order-refused", Detail: err.Error()}
	}
	return "", &httpapi.Problem{Status: http.StatusServiceUnavailable, Code: "projections-unknown", Detail: err.Error(), Retryable: true, MayHaveRun: !o.DryRun}
}

// skipStuckEvent finds the slice that is stuck at an event, and makes it skip the event.
func skipStuckEvent(ctx context.Context, view projection.Managed, o httpapi.ProjectionOrder) error {
	status, err := view.Status(ctx)
	if err != nil {
		return err
	}
	id, stuck := projection.EventID{Entity: o.Entity, Seq: o.Seq}, status.Stuck()
	i := slices.IndexFunc(stuck, func(e *projection.StuckError) bool { return e.Stuck.ID() == id })
	switch {
	case i < 0:
		return fmt.Errorf("%w: event %d of %q", projection.ErrNotStuck, o.Seq, o.Entity)
	case o.DryRun:
		return nil
	}
	return view.Skip(ctx, stuck[i].Key.Slice, id)
}
