package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

func TestListFailedWorkflows(t *testing.T) {
	slowtest.Skip(t)
	run := func(_ context.Context, _ *workflow.Run, n int) (int, error) {
		return n, map[int]error{0: errors.New("the key\nhas expired"), 1: sharding.Reject("declined")}[n%50]
	}
	notices, trips := workflow.New("notice", run), workflow.New("trip", run)
	notices.Shards, trips.Shards = 4, 4
	o := operate(t, notices, trips)
	_, _ = trips.Run(t.Context(), o, "t", 0) // the listings check the outcomes
	for n := range 250 {
		_, _ = notices.Run(t.Context(), o, fmt.Sprint("a/", n), n)
	}

	wantOutput := func(command, want string) {
		t.Helper()
		if _, got := output(command); !strings.Contains(got, want) || strings.Contains(got, "[K") {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
	const list = "workflows list notice --stage failed"
	wantOutput(list, "Z unexpected the key; has expired notice a/1 ")
	wantOutput(list, "Z expected declined")
	wantOutput(list, "Scanned 250 workflows: 10 failed, 5 of them unexpectedly.")
	wantOutput(list+" --older 24h", ": 0 failed")
	wantOutput(list+" --limit 0", "limit must be 1 to 1000")
	wantOutput(list+" --after notice/!", "must come from the previous page")
	wantOutput("workflows list --stage failed", "Scanned 251 workflows: 11 failed")
	wantOutput("workflows list other --stage failed", "no workflows of type")
	wantOutput("workflows list", "notice: 5 failed unexpectedly")

	wantMetrics(t, o.ManagementAddr(),
		`holdfast_workflows_failed_total{holdfast_entity_type="notice"} 5`,
		`holdfast_workflows_ended_total{holdfast_entity_type="notice",holdfast_workflow_stage="failed"} 10`)

	after := ""
	for _, want := range []int{4, 4, 2} {
		var page httpapi.WorkflowPage
		_, text := output(list + " --json --limit 4 --after=" + after)
		if err := json.Unmarshal([]byte(text), &page); err != nil || len(page.Workflows) != want {
			t.Fatalf("got %s, %v, want %d workflows", text, err, want)
		}
		after = page.Next
	}

	o.want("workflows erase notice a/0", "Done")
	wantOutput(list, ": 9 failed, 4 of them")
	t.Setenv("HOLDFAST_TOKEN", "")
	wantOutput(list, needToken)
}

// wantMetrics checks that the metrics of the node at addr contain the given lines.
func wantMetrics(t *testing.T, addr string, lines ...string) {
	t.Helper()
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/metrics", http.NoBody)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	metrics, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()

	for _, want := range lines {
		if !strings.Contains(string(metrics), want+"\n") {
			t.Errorf("the metrics lack %s (%v)", want, err)
		}
	}
}

// The alert about compensations reads this counter, so it must count a failed step but not a completed sleep.
func TestFailedCompensationIsCounted(t *testing.T) {
	slowtest.Skip(t)
	pauses := workflow.New("pause", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		return 0, w.Sleep(w.Always(ctx), time.Millisecond)
	})
	refunds := workflow.New("refund", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		return workflow.Step(w.Always(ctx), w, "refund", func(context.Context) (int, error) {
			return 0, workflow.Permanent(errors.New("status 401"))
		})
	})
	pauses.Shards, refunds.Shards = 1, 1
	o := operate(t, pauses, refunds)

	if _, err := pauses.Run(t.Context(), o, "a", 0); err != nil {
		t.Fatal(err)
	}
	if _, err := refunds.Run(t.Context(), o, "a", 0); !errors.Is(err, workflow.ErrFailed) {
		t.Fatalf("got %v, want %v", err, workflow.ErrFailed)
	}

	wantMetrics(t, o.ManagementAddr(),
		`holdfast_workflows_not_undone_total{holdfast_entity_type="pause"} 0`,
		`holdfast_workflows_not_undone_total{holdfast_entity_type="refund"} 1`)
}

// A scan shows its progress, and an error does not discard the earlier pages.
func TestInterruptedScanOfWorkflows(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("after") != "" {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		httpapi.WriteJSON(w, http.StatusOK, httpapi.WorkflowPage{
			Workflows: []httpapi.Workflow{{ID: "first", Stage: "failed"}}, Scanned: 7, Next: "notice/YQ",
		})
	}))
	defer node.Close()

	var out, progress strings.Builder
	e := &environment{ctx: t.Context(), stdout: &out, stderr: io.Discard, progress: &progress}
	err := execute(e, []string{"workflows", "list", "--stage", "failed", "--url", node.URL})
	if err == nil || !strings.Contains(out.String(), "first") || !strings.Contains(out.String(), "--after=notice/YQ") {
		t.Errorf("got %q, %v, want the first page, its position and an error", &out, err)
	}
	if want := "Scanned 7 workflows, found 1\r\x1b[K"; !strings.HasSuffix(progress.String(), want) {
		t.Errorf("got the progress %q, want it to end with %q", &progress, want)
	}
}

// damagedStore cannot read the entity "a" once damaged is set.
type damagedStore struct {
	*memory.Store

	damaged atomic.Bool
}

func (d *damagedStore) Read(ctx context.Context, s journal.Stream, after uint64, limit int) (journal.Page, error) {
	if s.ID == "a" && d.damaged.Load() {
		return journal.Page{}, journal.ErrCorrupt
	}
	return d.Store.Read(ctx, s, after, limit)
}

func TestScanContinuesAfterDamagedWorkflow(t *testing.T) {
	slowtest.Skip(t)
	notices := workflow.New("notice", func(context.Context, *workflow.Run, int) (int, error) { return 0, io.EOF })
	notices.Shards = 2
	store := &damagedStore{Store: memory.New()}
	o := operateOn(t, store, notices)
	for _, id := range []string{"a", "b"} {
		_, _ = notices.Run(t.Context(), o, id, 0) // the listing checks the outcomes
	}

	store.damaged.Store(true)
	_, got := output("workflows list notice --stage failed")
	if !strings.Contains(got, "notice a - unreadable") || !strings.Contains(got, "unexpected EOF") {
		t.Errorf("got %q, want an unreadable workflow and a failed one", got)
	}
}
