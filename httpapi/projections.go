package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/holdfast-go/holdfast/internal/cluster"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// ProjectionStatus is the progress of one version of a projection.
type ProjectionStatus struct {
	Name       string `json:"name"`
	Version    int    `json:"version"`
	Active     int    `json:"active"` // the version that readers should use, or 0 if none yet
	EntityType string `json:"entityType"`
	// Behind is the number of events that the projection has not handled yet.
	Behind int `json:"behind"`
	// More is true if Behind is only a lower bound.
	More bool `json:"more"`
	// LagMs is the age of the oldest unhandled event, in milliseconds.
	LagMs  int64             `json:"lagMs"`
	Slices []ProjectionSlice `json:"slices"`
	// Defect is the reason why the view may be incomplete (see projection.Defect). It is empty if
	// the view is complete.
	Defect string `json:"defect,omitempty"`
	// Skipped is the number of events that operators have skipped.
	Skipped uint64 `json:"skipped,omitempty"`
	// Reaction is set if the projection is a reaction. See [ReactionStatus].
	Reaction bool `json:"reaction,omitempty"`
	// Building reports how far this version of the projection has got with the events
	// that were already in the journal. It is nil once every [ProjectionSlice] has
	// caught up.
	Building *ProjectionProgress `json:"building,omitempty"`
}

// ProjectionSlice is the progress of a projection on one slice. A slice is a subset of the
// entities, selected by a hash of their IDs.
type ProjectionSlice struct {
	Slice  int   `json:"slice"`
	Behind int   `json:"behind"`
	More   bool  `json:"more"`
	LagMs  int64 `json:"lagMs"`
	// Stuck describes the event that blocks the slice. It is "" if the slice is not blocked.
	// For a request without credentials, it is a fixed text.
	Stuck string `json:"stuck"`
	// StuckEntity and StuckSeq identify that event. They require credentials.
	StuckEntity string `json:"stuckEntity,omitempty"`
	StuckSeq    uint64 `json:"stuckSeq,omitempty"`
}

// handleProjections handles GET /cluster/projections.
func (s *service) handleProjections(w http.ResponseWriter, r *http.Request) error {
	if _, err := strictQuery(r); err != nil {
		return err
	}
	out := struct {
		Projections []ProjectionStatus `json:"projections"`
	}{[]ProjectionStatus{}}

	found, err := s.Projections(r.Context())
	if err != nil {
		return s.redactError(r, &Problem{
			Status: http.StatusServiceUnavailable, Code: "projections-unknown", Retryable: true,
			Detail: fmt.Sprintf("the positions of the projections cannot be read: %v", err),
		})
	}
	hidden := !s.isAuthenticated(r)
	for _, p := range found {
		p.Slices = append([]ProjectionSlice{}, p.Slices...)
		for i := 0; hidden && i < len(p.Slices); i++ {
			p.Slices[i].redact()
		}
		out.Projections = append(out.Projections, p)
	}
	WriteJSON(w, http.StatusOK, out)
	return nil
}

// ProjectionProgress is the estimated progress of a version that is being built.
type ProjectionProgress struct {
	// Handled and Total are numbers of events.
	Handled uint64 `json:"handled"`
	Total   uint64 `json:"total"`
	// RemainingMs is the estimated time until the version has caught up with the journal, or 0 if
	// unknown.
	RemainingMs int64 `json:"remainingMs"`
}

// ProjectionOrder describes an admin operation on one version of a projection. It is also
// the body of the HTTP request for that operation.
type ProjectionOrder struct {
	// Operation is skip, rebuild or activate.
	Operation string `json:"operation"`
	// Entity and Seq identify the event to skip.
	Entity string `json:"entity,omitempty"`
	Seq    uint64 `json:"seq,omitempty"`

	// Name and Version come from the path, and DryRun from the query.
	Name    string `json:"-"`
	Version int    `json:"-"`
	DryRun  bool   `json:"-"`
}

// handleProjectionOrder handles PUT /cluster/projections/{name}/{version}.
func (s *service) handleProjectionOrder(w http.ResponseWriter, r *http.Request) error {
	body, err := ReadBody(w, r, maxOrderBody)
	if err != nil {
		return err
	}
	req, err := decodeJSON[ProjectionOrder](r.Header.Get("Content-Type"), body)
	if err != nil {
		return err
	}

	kind, err := orderKind(req.Operation, "view", "skip", "rebuild", "activate")
	if err != nil {
		return err
	}
	req.Operation, req.Name = strings.ToLower(req.Operation), pathParam(r, "name")
	req.Version, err = strconv.Atoi(pathParam(r, "version"))
	switch skips := req.Operation == "skip"; {
	case err != nil:
		return &Problem{Status: http.StatusNotFound, Code: "projection-unknown", Detail: fmt.Sprintf("the version must be a number; got %.40q", pathParam(r, "version"))}
	case skips && (req.Entity == "" || req.Seq == 0):
		return unprocessable("field-missing", "entity", "skip requires the entity and the seq of the event")
	case !skips && (req.Entity != "" || req.Seq != 0):
		return unprocessable("field-unknown", "entity", req.Operation+" takes no event")
	}

	// This Order only identifies the operation in the log and the response. The function executes req.
	logged := Order{Kind: kind, Shard: placement.Key{Type: fmt.Sprintf("projection/%s/v%d", req.Name, req.Version)}, Entity: req.Entity}
	return s.executeOrder(w, r, logged, func(ctx context.Context, o Order) (cluster.OrderReport, error) {
		req.DryRun = o.DryRun
		change, err := s.OrderProjection(ctx, req)
		report := cluster.OrderReport{Index: s.Cluster.View().Index}
		if change != "" {
			report.Changes = []string{change}
		}
		return report, err
	})
}
