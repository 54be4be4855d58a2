package httpapi

import (
	"fmt"
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast/problems"
)

// ProblemReport is the response to GET /cluster/problems.
type ProblemReport struct {
	// At is the responding node's current time.
	At time.Time `json:"at"`
	// Level is the level of the most severe problem, or "ok" if there is none. Summary
	// describes that problem in one line.
	Level   problems.Level `json:"level"`
	Summary string         `json:"summary"`
	// Hidden is set if entity IDs and causes were omitted because the request was not
	// authenticated.
	Hidden bool `json:"hidden"`
	problems.Report
}

// allWell is the level without problems.
const allWell problems.Level = "ok"

// handleProblems handles GET /cluster/problems.
func (s *service) handleProblems(w http.ResponseWriter, r *http.Request) error {
	if _, err := strictQuery(r); err != nil {
		return err
	}

	// Empty lists must be encoded as [], not as null.
	out := ProblemReport{At: truncateToMillis(time.Now()), Level: allWell, Hidden: !s.isAuthenticated(r), Report: s.Problems(r.Context())}
	out.Silent, out.Others = append([]string{}, out.Silent...), append([]problems.Member{}, out.Others...)
	shown := func(in []problems.Problem) []problems.Problem {
		list := make([]problems.Problem, 0, len(in))
		for _, p := range in {
			if out.Hidden {
				p = p.ForStrangers()
			}
			p.Since, p.Ended, p.Until = truncateToMillis(p.Since), truncateToMillis(p.Ended), truncateToMillis(p.Until)
			list = append(list, p)
		}
		return list
	}
	out.Problems, out.Past = shown(out.Problems), shown(out.Past)

	for _, node := range out.HandedOver {
		for i := range node.Oldest {
			step := &node.Oldest[i]
			step.Started = truncateToMillis(step.Started)
			if out.Hidden {
				step.ID, step.Name = "", "" // a step may be named after its data
			}
		}
	}

	switch n := len(out.Problems); n {
	case 0:
		out.Summary = fmt.Sprintf("All is well. Nodes: %d.", len(s.Cluster.View().Members))
	case 1:
		out.Summary = out.Problems[0].What
	default:
		out.Summary = fmt.Sprintf("%s; total problems: %d", out.Problems[0].What, n)
	}
	if len(out.Problems) > 0 {
		out.Level = out.Problems[0].Level
	}

	WriteJSON(w, http.StatusOK, out)
	return nil
}

func truncateToMillis(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }
