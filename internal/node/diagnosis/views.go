package diagnosis

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/problems"
)

// staleAfter is the lag from which a view that is still making progress is a problem.
const staleAfter = 5 * time.Minute

// viewHealth finds views that are incomplete or out of date, among those whose slices run on this node.
func (w *Watch) viewHealth(context.Context, time.Time) []problems.Problem {
	var out []problems.Problem
	for _, v := range w.cfg.Projections {
		view, ok := v.(interface {
			Health() projection.Health
			Failures() []projection.Failure
		})
		if !ok {
			continue
		}
		h, about := view.Health(), fmt.Sprintf("%s/v%d", v.Name(), v.Version())
		if h.Defect != "" {
			out = append(out, problems.New(problems.ViewIncomplete, about, "the view %s %s", about, h.Defect.Explain()))
		}
		if h.Abandoned != 0 {
			out = append(out, problems.New(problems.ViewStale, v.Name(), "no node runs version %d of the view %s, which is the active one", h.Abandoned, v.Name()))
		}
		if h.Lag > staleAfter && len(view.Failures()) == 0 { // failures are reported as such
			out = append(out, problems.New(problems.ViewStale, about, "the view %s is %s behind", about, seconds(h.Lag)))
		}
		if h.IndexError != nil {
			p := problems.New(problems.ViewFailing, about, "an index of the view %s cannot be created", about)
			p.Level, p.Callers, p.Cause = problems.Risk, "queries that need the index may be slow", firstLine(h.IndexError.Error())
			out = append(out, p)
		}
	}
	return out
}
