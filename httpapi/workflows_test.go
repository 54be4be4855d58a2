package httpapi_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/cluster"
)

// fakeWorkflows has one workflow, and keeps what it was asked.
type fakeWorkflows struct{ asked []string }

func (f *fakeWorkflows) one() httpapi.Workflow {
	began := time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)
	return httpapi.Workflow{Type: "transfer", ID: "tenant-a/7", Stage: "running", Why: "runs step mail", Began: began, Count: 1, Steps: []httpapi.WorkflowStep{{Place: "0", Name: "step mail", Began: began, Attempts: 2}}}
}

func (f *fakeWorkflows) List(_ context.Context, q httpapi.WorkflowQuery) (httpapi.WorkflowPage, error) {
	f.asked = append(f.asked, fmt.Sprintf("%+v", q))
	return httpapi.WorkflowPage{Types: []httpapi.WorkflowType{{Type: "transfer", Running: 1}}, Workflows: []httpapi.Workflow{f.one()}}, nil
}

func (f *fakeWorkflows) Workflow(_ context.Context, entityType, id string) (httpapi.Workflow, error) {
	f.asked = append(f.asked, entityType+" "+id)
	return f.one(), nil
}

func (f *fakeWorkflows) History(context.Context, string, string) ([]byte, error) {
	return []byte(`{"secret":1}`), nil
}

func (f *fakeWorkflows) Order(_ context.Context, o httpapi.Order, reason string) (cluster.OrderReport, error) {
	f.asked = append(f.asked, fmt.Sprintf("%s %s %s %q %v", o.Kind, o.Shard.Type, o.Entity, reason, o.DryRun))
	return cluster.OrderReport{Changes: []string{"it goes on"}}, nil
}

func TestWorkflowsAreShownAndSteered(t *testing.T) {
	f := &fakeWorkflows{}
	base, _ := management(t, func(c *httpapi.Config) {
		c.Workflows, c.Access = f, httpapi.Access{Tokens: []string{tokenA}}
	})
	for _, tt := range []struct {
		method, path, body, token string
		status                    int
		want, asked               string
	}{
		{"GET", "", "", "", 200, `"types":[{"type":"transfer","running":1,"waiting":0,"retrying":0,"blocked":0}]`, "{Type: Stage: Before: Older:0s After: Limit:100}"},
		{"GET", "?type=transfer&stage=blocked&before=x&older=24h&after=a%2Fb&limit=5", "", tokenA, 200, `"attempts":2`, "{Type:transfer Stage:blocked Before:x Older:24h0m0s After:a/b Limit:5}"},
		{"GET", "", "", "", 200, `"id":"(ID requires a management token)"`, "{Type: Stage: Before: Older:0s After: Limit:100}"},
		{"GET", "?after=a%2Fb", "", "", 400, "token", ""},
		{"GET", "?stage=done", "", "", 400, "parameter-value", ""},
		{"GET", "?older=yesterday", "", "", 400, "parameter-value", ""},
		{"GET", "?limit=1001", "", "", 400, "parameter-value", ""},
		{"GET", "?state=blocked", "", "", 400, "parameter-unknown", ""},
		{"GET", "/transfer/tenant-a%2F7", "", "", 200, `"stage":"running"`, "transfer tenant-a/7"},
		{"GET", "/transfer/7/history", "", "", 401, "token", ""},
		{"GET", "/transfer/7/history", "", tokenA, 200, `{"secret":1}`, ""},
		{"PUT", "/transfer/7", "operation=retry", "", 401, "token", ""},
		{"PUT", "/transfer/7", "operation=retry", tokenA, 200, `"order":"retry-workflow"`, `retry-workflow transfer 7 "" false`},
		{"PUT", "/transfer/7?dry-run=true", "operation=Cancel&reason=late", tokenA, 200, "it goes on", `cancel-workflow transfer 7 "late" true`},
		{"PUT", "/transfer/7", "operation=erase", tokenA, 200, `"order":"erase-workflow"`, `erase-workflow transfer 7 "" false`},
		{"PUT", "/transfer/7", "operation=cancel-and-erase&reason=late", tokenA, 200, "it goes on", `cancel-and-erase-workflow transfer 7 "late" false`},
		{"PUT", "/transfer/7", "operation=erase&reason=late", tokenA, 422, "takes no reason", ""},
		{"PUT", "/transfer/7", "operation=retry&reason=late", tokenA, 422, "takes no reason", ""},
		{"PUT", "/transfer/7", "operation=delete", tokenA, 400, "operation-unknown", ""},
		{"PUT", "/transfer/7", "operation=retry&node=a", tokenA, 422, "field-unknown", ""},
	} {
		f.asked = nil
		header := []string{"Content-Type", "application/x-www-form-urlencoded"}
		if tt.token != "" {
			header = append(header, "Authorization", "Bearer "+tt.token)
		}
		status, body, _ := call(t, client(t), tt.method, base+"/workflows"+tt.path, tt.body, header...)
		if status != tt.status || !strings.Contains(compact(t, body), tt.want) || strings.Join(f.asked, "; ") != tt.asked {
			t.Errorf("%s %s %s: got %d %s and asked %q, want %d %s and %q", tt.method, tt.path, tt.body, status, body, f.asked, tt.status, tt.want, tt.asked)
		}
	}
}
