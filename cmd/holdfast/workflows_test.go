package main

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/cluster"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// An unset shell variable must not select all workflows.
func TestEmptyWorkflowIDIsRejected(t *testing.T) {
	for _, operation := range []string{"retry", "cancel"} {
		var out strings.Builder
		code := run([]string{"workflows", operation, "transfer", "", "--url", "http://127.0.0.1:1"}, strings.NewReader(""), &out, &out)
		if code != exitUsage || !strings.Contains(out.String(), "the id is empty") {
			t.Errorf("%s: got the code %d and %q, want a usage error", operation, code, &out)
		}
	}
}

// fakeWorkflows are one that is blocked, and one that has ended.
type fakeWorkflows struct{}

func (fakeWorkflows) blocked() httpapi.Workflow {
	began := time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)
	return httpapi.Workflow{
		Type: "transfer", ID: "tenant-a/7", Stage: "blocked", Why: `"step mail" has failed 5 times`, Began: began, Count: 2,
		Steps: []httpapi.WorkflowStep{
			{Place: "0", Name: "account.withdraw alice", Began: began, Ended: began.Add(12 * time.Millisecond)},
			{Place: "1", Name: "step mail", Began: began.Add(12 * time.Millisecond)},
		},
	}
}

func (f fakeWorkflows) List(_ context.Context, q httpapi.WorkflowQuery) (httpapi.WorkflowPage, error) {
	if q.Before != "" || q.Older > 0 {
		return httpapi.WorkflowPage{Types: []httpapi.WorkflowType{{Type: q.Before + q.Older.String()}}, Silent: 2}, nil
	}
	w := f.blocked()
	w.Steps = nil
	return httpapi.WorkflowPage{Types: []httpapi.WorkflowType{{Type: "transfer", Waiting: 3, Blocked: 1}}, Workflows: []httpapi.Workflow{w}, Next: "transfer/tenant-a/7"}, nil
}

func (f fakeWorkflows) Workflow(_ context.Context, _, id string) (httpapi.Workflow, error) {
	if id != f.blocked().ID {
		return httpapi.Workflow{}, &httpapi.Problem{Status: 404, Code: "workflow-unknown", Detail: "there is no workflow with this id"}
	}
	return f.blocked(), nil
}

func (f fakeWorkflows) History(_ context.Context, entityType, id string) ([]byte, error) {
	return fmt.Appendf(nil, `{"type":%q,"id":%q}`, entityType, id), nil
}

func (f fakeWorkflows) Order(_ context.Context, o httpapi.Order, reason string) (cluster.OrderReport, error) {
	return cluster.OrderReport{Changes: []string{fmt.Sprintf("%s of %s/%s %q", o.Kind, o.Shard.Type, o.Entity, reason)}}, nil
}

func TestWorkflowsAreSeenAndSteered(t *testing.T) {
	slowtest.Skip(t)
	t.Setenv("HOLDFAST_URL", startOperated(t, &fakeOperator{}, nil))
	t.Setenv("HOLDFAST_TOKEN", testToken)
	for _, tt := range []struct{ command, want string }{
		{"list", "transfer: 0 running, 3 waiting, 0 retrying, 1 blocked"},
		{"list --stage blocked", "add --after=transfer/tenant-a/7"},
		{"list --before risk", "risk0s: 0 running"},
		{"list --older 24h", "2 nodes did not respond"},
		{"list --json", `"blocked": 1`},
		{"show transfer tenant-a/7", `transfer/tenant-a/7 is blocked: "step mail" has failed 5 times`},
		{"show transfer tenant-a/7", "0     account.withdraw alice  +0s    12ms"},
		{"show transfer tenant-a/7", "1     step mail               +12ms  not done"},
		{"retry transfer tenant-a/7", "Done: retry-workflow of transfer/tenant-a/7"},
		{"retry transfer tenant-a/7 --dry-run", "Planned: retry-workflow"},
		{"retry transfer --why failed --dry-run", "Planned: retry-workflow of transfer/tenant-a/7"},
		{"retry transfer --why provider", "No workflow of type transfer"},
		{"cancel transfer tenant-a/7 --reason late", `cancel-workflow of transfer/tenant-a/7 "late"`},
		{"cancel transfer --why failed --reason late", `cancel-workflow of transfer/tenant-a/7 "late"`},
		{"terminate transfer --why provider --reason late", "No workflow of type transfer"},
		{"erase transfer tenant-a/7", `Done: erase-workflow of transfer/tenant-a/7 ""`},
		{"erase transfer tenant-a/7 --dry-run", "Planned: erase-workflow"},
		{"erase transfer tenant-a/7 --cancel --reason late", `cancel-and-erase-workflow of transfer/tenant-a/7 "late"`},
		{"export transfer tenant-a/7", `"id": "tenant-a/7"`},
	} {
		if code, out, errOut := play(append([]string{"workflows"}, strings.Fields(tt.command)...)...); code != 0 || !strings.Contains(out, tt.want) {
			t.Errorf("%s: exit code %d, printed %s%s, want %s", tt.command, code, out, errOut, tt.want)
		}
	}

	t.Setenv("HOLDFAST_TOKEN", "")
	for _, tt := range []struct{ command, want string }{
		{"show transfer 8", "there is no workflow with this id"},
		{"list --stage done", "there is no stage"},
		{"list --limit 0", "limit must be 1 to 1000"},
		{"export transfer tenant-a/7", "not allowed"},
		{"cancel transfer tenant-a/7", "not allowed"},
		{"cancel transfer", "an id or --why is required"},
		{"terminate transfer --why= --reason late", "an id or --why is required"},
		{"erase transfer tenant-a/7", "not allowed"},
		{"erase transfer tenant-a/7 --reason late", "--reason needs --cancel"},
	} {
		if code, _, errOut := play(append([]string{"workflows"}, strings.Fields(tt.command)...)...); code == 0 || !strings.Contains(errOut, tt.want) {
			t.Errorf("%s: exit code %d, printed %s, want %s", tt.command, code, errOut, tt.want)
		}
	}
}
