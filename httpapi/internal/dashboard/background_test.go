//go:build browser

package dashboard_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/workflow"
)

// verbose is a cluster with every kind of problem, and with the longest names and messages.
type verbose struct {
	httpapi.Background

	name, text string
}

func (v verbose) problems(context.Context) (report problems.Report) {
	for _, entry := range problems.Catalog() {
		p := problems.New(entry.Kind, v.name+"/"+v.name, "%s: %s", entry.Means, v.name)
		p.Since, p.Cause = time.Now(), v.text[:300]
		report.Problems = append(report.Problems, p)
		p.Ended, p.Outcome = time.Now(), p.Over
		report.Past = append(report.Past, p)
	}
	return report
}

func (v verbose) projections(context.Context) ([]httpapi.ProjectionStatus, error) {
	return []httpapi.ProjectionStatus{
		{Name: v.name, Version: 1, Defect: "ahead-of-backup", Slices: []httpapi.ProjectionSlice{{Stuck: v.text}}},
		{Name: "outbox", Version: 1, Reaction: true},
	}, nil
}

func (v verbose) Reactions(context.Context) ([]httpapi.ReactionStatus, error) {
	failing, rejected := httpapi.ReactionEvent{State: "failing", Entity: v.name, Seq: 7, Cause: v.text}, httpapi.ReactionEvent{State: "rejected"}
	return []httpapi.ReactionStatus{
		{Name: "outbox", EntityType: "order", LastEvent: time.Now().Add(-time.Minute), Events: []httpapi.ReactionEvent{rejected}},
		{Name: v.name, Formerly: v.name, EntityType: v.name, Behind: 6400, More: true, LagMs: 95_000, Defect: "has missed events", Events: []httpapi.ReactionEvent{failing}},
	}, nil
}

func (v verbose) Schedules(context.Context) ([]httpapi.ScheduleStatus, error) {
	last, next := httpapi.ScheduleRun{Due: time.Now().Add(-19 * time.Hour), State: "succeeded"}, time.Now().Add(5*time.Hour)
	return []httpapi.ScheduleStatus{
		{Name: "close-day", Expression: "0 3 * * *", Zone: "Europe/Berlin", Last: last, Next: next},
		{Name: v.name, Expression: strings.Repeat("1,", 40) + "2 * * * *", Zone: "UTC", Next: next, Current: httpapi.ScheduleRun{Due: time.Now(), State: "failing", Failures: 9, Cause: v.text}},
	}, nil
}

func TestLongMessagesFitWindow(t *testing.T) {
	f, v := newTroubled(), verbose{name: strings.Repeat("W", 64), text: "<b>" + strings.Repeat("x", 1000) + strings.Repeat(" no such column", 60)}
	events, err := httpapi.NewEvents(httpapi.EventsConfig{})
	if err != nil {
		t.Fatal(err)
	}

	events.Reset(3, 77, f.members)
	const token = "0123456789abcdef0123456789abcdef"
	s, err := httpapi.New(t.Context(), withQuietParts(t, httpapi.Config{
		Addr: "127.0.0.1:0", Health: httpapi.NewHealth(httpapi.HealthConfig{}), Cluster: f, Shards: f, SeedNodes: http.NotFoundHandler(), Access: httpapi.Access{Tokens: []string{token}},
		Events: events, Status: f.status, Problems: v.problems, Projections: v.projections, Background: v,
	}))
	if err != nil {
		t.Fatal(err)
	}

	ended := make(chan error, 1)
	go func() { ended <- s.Run(t.Context()) }()
	t.Cleanup(func() { <-ended }) //nolint:errcheck // Run returns when the context is canceled
	tab := browsertest.Start(t).Tab(t)
	tab.Open("http://" + s.Addr() + "/")
	tab.Wait(contains("#reactions-table", "An event fails: (details require a management token)"))
	browsertest.Eval[bool](tab, fmt.Sprintf(`(sessionStorage.setItem("holdfast-token", %q), true)`, token))
	tab.Open("http://" + s.Addr() + "/")
	for selector, want := range map[string]string{
		"#reactions-table": "Event 7 of " + v.name + " fails: <b>", "#schedules-table": "Failed 9 times: <b>", "#schedules-table tbody tr": "in 5 h", "#projections": "stuck: <b>", "#wrong-list": "<b>",
	} {
		tab.Wait(contains(selector, want))
	}

	if got := tab.Text("#projections"); strings.Contains(got, "outbox") {
		t.Errorf("got the views %q, want no reaction among them", got)
	}
	for _, width := range []int{1440, 1000, 390} {
		tab.View(browsertest.View{Width: width, Height: 900})
		tab.Wait(fmt.Sprint("innerWidth === ", width))
		if got := browsertest.Eval[int](tab, `document.documentElement.scrollWidth`); got > width {
			t.Errorf("got a page of %d pixels in a window of %d", got, width)
		}
		tab.Screenshot(fmt.Sprint("dashboard long texts ", width))
	}
}

// The page polls workflows by calling them. Those calls are not the program's traffic.
func TestPollingIsNotTraffic(t *testing.T) {
	parcels := workflow.New("parcel", func(context.Context, *workflow.Run, int) (int, error) { return 0, nil })
	parcels.Shards = 4
	c := newCluster(t, 1, 4, parcels)
	if _, err := parcels.Run(t.Context(), c.nodes[0], "1", 1); err != nil {
		t.Fatal(err)
	}
	tab := browsertest.Start(t).Tab(t)
	before := c.nodes[0].Stats()["parcel"].Asks.Succeeded
	tab.Open(page(c.nodes[0]))
	tab.Wait(contains("#workflows-note", "none in progress"))
	if got := c.nodes[0].Stats()["parcel"].Asks.Succeeded; got != before || before == 0 {
		t.Errorf("got %d calls after opening the page, and %d before", got, before)
	}
}
