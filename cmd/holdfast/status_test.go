package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/problems"
)

func TestStatusNamesSteps(t *testing.T) {
	now := time.Now()
	r := httpapi.ProblemReport{At: now, Summary: "All is well."}
	r.HandedOver = []problems.NodeSteps{
		{Node: "node-2", Stopping: true, Count: 2, Oldest: []problems.Step{
			{Type: "job", ID: "order-7", Name: "encode", Attempt: 1, Started: now.Add(-48 * time.Second)},
			{Type: "job", ID: "order-9", Name: "encode", Attempt: 1, Started: now.Add(-31 * time.Second)},
		}},
		{Node: "node-3", Count: 3, Oldest: []problems.Step{{Type: "job", Attempt: 2, Started: now.Add(-time.Minute)}}},
	}
	page, err := os.ReadFile("../../docs/how-to/long-steps.md")
	if err != nil {
		t.Fatal(err)
	}

	_, shown, _ := strings.Cut(string(page), "```text\n")
	shown, _, _ = strings.Cut(shown, "```")
	want := "All is well.\n\n" + shown + "\nnode-3 is finishing 3 workflow steps of shards that have moved:\n  job, attempt 2, for 1m0s\n  and 2 more\n"
	if got := statusText(&r); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestStatusShowsReminderScan(t *testing.T) {
	now := time.Now()
	r := httpapi.ProblemReport{At: now, Summary: "All is well."}
	r.ReminderScans = []problems.ReminderScan{{Type: "order", Started: now.Add(-2 * time.Minute), Listed: 14000, Checked: 9500, Again: true, Finishes: now.Add(90 * time.Minute)}}
	const want = "All is well.\n\nChecking the reminders of type order, for 2m0s. Entities checked: 9500. Streams listed: 14000.\n" +
		"  Estimated time remaining: 1h30m.\n  The program has changed in the meantime, so another scan will follow.\n"
	if got := statusText(&r); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestDrainWaitsForSteps(t *testing.T) {
	var polls atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var reply any = map[string]any{"id": "a", "addr": "127.0.0.1:1", "status": "up"}
		if r.URL.Path == "/cluster/problems" {
			steps := []problems.NodeSteps{{ID: "b", Count: 1}}
			if polls.Add(1) == 1 {
				steps = append(steps, problems.NodeSteps{ID: "a", Count: 1})
			}
			reply = problems.Report{HandedOver: steps}
		}
		httpapi.WriteJSON(w, http.StatusOK, reply)
	}))
	defer server.Close()

	t.Setenv("HOLDFAST_TOKEN", testToken)
	if code, out, errOut := play("drain", "a", "--wait", "--url", server.URL); code != 0 || polls.Load() != 2 {
		t.Errorf("got %d %s%s after %d polls, want success after the second", code, out, errOut, polls.Load())
	}
}
