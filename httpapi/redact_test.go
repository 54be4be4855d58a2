package httpapi_test

import (
	"context"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/httpapi"
)

// failingWorkflows has a secret in each text that comes from the program.
type failingWorkflows struct{ httpapi.Workflows }

func (f failingWorkflows) List(ctx context.Context, _ httpapi.WorkflowQuery) (httpapi.WorkflowPage, error) {
	w, err := f.Workflow(ctx, "transfer", "7")
	return httpapi.WorkflowPage{Workflows: []httpapi.Workflow{w}}, err
}

func (failingWorkflows) Workflow(_ context.Context, _, id string) (httpapi.Workflow, error) {
	if id == "damaged" {
		return httpapi.Workflow{}, &httpapi.Problem{Status: 503, Code: "owner-unreachable", Detail: "secret"}
	}
	return httpapi.Workflow{Stage: "retrying", Why: "secret", Reason: "secret", Steps: []httpapi.WorkflowStep{{Error: "secret"}}}, nil
}

func TestErrorMessagesRequireToken(t *testing.T) {
	base, _ := management(t, func(c *httpapi.Config) {
		c.Workflows, c.Access = failingWorkflows{}, httpapi.Access{Tokens: []string{tokenA}}
		c.Projections = func(context.Context) ([]httpapi.ProjectionStatus, error) {
			return []httpapi.ProjectionStatus{{Slices: []httpapi.ProjectionSlice{{Stuck: "secret", StuckEntity: "secret", StuckSeq: 1}}}}, nil
		}
	})
	for path, secrets := range map[string]int{"/cluster/projections": 2, "/workflows": 3, "/workflows/transfer/7": 3, "/workflows/transfer/damaged": 1} {
		for token, want := range map[string]int{"": 0, "not-" + tokenA: 0, tokenA: secrets, `"` + tokenA + `"`: secrets} {
			_, body, _ := call(t, client(t), "GET", base+path, "", "Authorization", "Bearer "+token)
			if strings.Count(body, "secret") != want || strings.Contains(body, "require a management token") != (want == 0) {
				t.Errorf("GET %s with the token %q: got %s, want %d secrets", path, token, body, want)
			}
		}
	}
}
