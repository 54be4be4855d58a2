package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/cluster"
)

// Background lets the management server list reactions and schedules, and apply remedies to
// them and to workflows. If a method returns a [*Problem], the server sends that Problem to
// the client.
type Background interface {
	// Reactions and Schedules return the reactions and schedules of this node, sorted by name.
	Reactions(ctx context.Context) ([]ReactionStatus, error)
	Schedules(ctx context.Context) ([]ScheduleStatus, error)
	// Remedy performs an operation and describes the change. It returns "" if the operation
	// had already taken effect, and an error if it cannot take effect.
	Remedy(ctx context.Context, q Remedy) (change string, err error)
}

// Remedy is an admin operation that may run the program's code or discard its work. It is also
// the body of the HTTP request for that operation.
type Remedy struct {
	// Operation is "rerun", "skip" or "accept" for a reaction, "run" or "skip" for a schedule,
	// and "terminate" or "signal" for a workflow.
	Operation string `json:"operation"`
	// Reason is written to the node's log. It is required unless DryRun is set.
	Reason string `json:"reason"`
	// Entity and Seq identify an event of a reaction.
	Entity string `json:"entity,omitempty"`
	Seq    uint64 `json:"seq,omitempty"`
	// Due identifies a run of a schedule.
	Due time.Time `json:"due,omitzero"`
	// Signal and Value are the name and value of a signal. A retry with the same CommandID does
	// not send it again.
	Signal    string          `json:"signal,omitempty"`
	Value     json.RawMessage `json:"value,omitempty"`
	CommandID string          `json:"commandId,omitempty"`
	// Force reruns an event that is not known to be rejected or skipped, or queues a signal
	// that the workflow is not waiting for.
	Force bool `json:"force,omitempty"`

	// Subject is "reaction", "schedule" or "workflow". Name is the name of the reaction, the
	// schedule or the workflow type, and ID is the workflow's ID. They come from the path, and
	// DryRun from the query.
	Subject string `json:"-"`
	Name    string `json:"-"`
	ID      string `json:"-"`
	DryRun  bool   `json:"-"`
}

// remedyFields returns the fields that an operation requires, and whether it supports Force.
func remedyFields(kind string) (required []string, force bool) {
	return map[string][]string{
		"rerun-reaction": {"entity", "seq"}, "skip-reaction": {"entity", "seq"},
		"run-schedule": {"due"}, "skip-schedule": {"due"},
		"signal-workflow": {"signal", "value", "commandId"},
	}[kind], kind == "rerun-reaction" || kind == "signal-workflow"
}

func (q *Remedy) validate(kind string) error {
	required, force := remedyFields(kind)
	for _, f := range []struct {
		name string
		set  bool
	}{
		{"entity", q.Entity != ""},
		{"seq", q.Seq != 0},
		{"due", !q.Due.IsZero()},
		{"signal", q.Signal != ""},
		{"value", len(q.Value) > 0},
		{"commandId", q.CommandID != ""},
		{"force", q.Force && !force},
	} {
		switch wanted := slices.Contains(required, f.name); {
		case wanted && !f.set:
			return unprocessable("field-missing", f.name, f.name+" is required")
		case !wanted && f.set:
			return unprocessable("field-unknown", f.name, q.Operation+" takes no "+f.name)
		}
	}

	if q.Reason == "" && !q.DryRun {
		return unprocessable("field-missing", "reason", "reason is required")
	}
	for _, f := range [][2]string{{"reason", q.Reason}, {"entity", q.Entity}, {"signal", q.Signal}, {"commandId", q.CommandID}} {
		if len(f[1]) > maxCallField {
			return unprocessable("field-value", f[0], fmt.Sprintf("%s must be at most %d bytes", f[0], maxCallField))
		}
	}
	return nil
}

// backgroundRoutes returns the routes of Config.Background.
func (s *service) backgroundRoutes() []route {
	return []route{
		{"GET", "/cluster/reactions", s.handleReactions, false},
		{"POST", "/cluster/reactions/{name}", s.remedyHandler("reaction", "rerun", "skip", "accept"), true},
		{"GET", "/cluster/schedules", s.handleSchedules, false},
		{"POST", "/cluster/schedules/{name}", s.remedyHandler("schedule", "run", "skip"), true},
		{"POST", "/cluster/workflows/{type}/{id}", s.remedyHandler("workflow", "terminate", "signal"), true},
	}
}

// remedyHandler returns the handler for the operations on a subject.
func (s *service) remedyHandler(subject string, operations ...string) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		query, err := strictQuery(r, "dry-run")
		if err != nil {
			return err
		}
		q, err := DecodeJSON[Remedy](w, r, maxCallBody)
		if err != nil {
			return err
		}

		kind, err := orderKind(q.Operation, subject, operations...)
		if err != nil {
			return err
		}
		q.Operation, q.Reason = strings.ToLower(q.Operation), strings.TrimSpace(q.Reason)
		q.Subject, q.Name, q.ID = subject, cmp.Or(pathParam(r, "name"), pathParam(r, "type")), pathParam(r, "id")
		if q.DryRun, err = boolParameter(query, "dry-run"); err != nil {
			return err
		}
		if err := q.validate(kind); err != nil {
			return err
		}

		change, err := s.applyRemedy(r, kind, q)
		if err != nil {
			return err
		}
		report := cluster.OrderReport{Index: s.Cluster.View().Index}
		if change != "" {
			report.Changes = []string{change}
		}
		WriteJSON(w, http.StatusOK, answerOf(Order{Kind: kind, DryRun: q.DryRun}, report, nil))
		return nil
	}
}

// applyRemedy performs an operation, and logs it as handleEntityCall logs a call.
func (s *service) applyRemedy(r *http.Request, kind string, q Remedy) (string, error) {
	wait, err := preferredWait(r.Header)
	if err != nil {
		return "", err
	}

	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()
	if q.DryRun {
		return s.Background.Remedy(ctx, q)
	}

	log := s.Logger.With(
		slog.String("operation", kind), slog.String("name", q.Name), slog.String("entity_id", cmp.Or(q.ID, q.Entity)), slog.Bool("force", q.Force),
		slog.String("reason", q.Reason), slog.String("by", callerOf(ctx)), slog.String("from", r.RemoteAddr))
	switch {
	case q.Seq != 0:
		log = log.With(slog.Uint64("seq", q.Seq))
	case !q.Due.IsZero():
		log = log.With(slog.Time("due", q.Due))
	case q.Signal != "":
		log = log.With(slog.String("signal", q.Signal), slog.String("command_id", q.CommandID))
	}

	log.WarnContext(ctx, "operator remedy requested")
	change, err := s.Background.Remedy(ctx, q)
	if err != nil {
		p := ProblemOf(err)
		log.WarnContext(ctx, "operator remedy failed", slog.String("code", p.Code), slog.Bool("may_have_run", p.MayHaveRun))
		return "", err
	}
	log.WarnContext(ctx, "operator remedy succeeded", slog.Bool("changed", change != ""))
	return change, nil
}
