//go:build browser

package dashboard_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
	"github.com/holdfast-go/holdfast/workflow"
)

func TestWorkflowsAreSeenWithTheirSteps(t *testing.T) {
	parcels := workflow.New("parcel", func(ctx context.Context, w *workflow.Run, kind string) (int, error) {
		if _, err := workflow.Step(ctx, w, "label", func(context.Context) (int, error) { return 1, nil }); err != nil {
			return 0, err
		}
		if kind == "sleeps" {
			return 0, w.Sleep(ctx, time.Hour)
		}
		return workflow.Step(ctx, w, "<b>send</b>", func(context.Context) (int, error) { return 0, errors.New("no van") }, workflow.Attempts(1))
	})
	parcels.Shards = 20
	c := newCluster(t, 3, 30, parcels)
	for id, kind := range map[string]string{"a/1": "sleeps", "a/2": "sleeps", "b/1": "fails"} {
		if err := parcels.Start(t.Context(), c.nodes[0], id, kind); err != nil {
			t.Fatal(err)
		}
	}

	tab := browsertest.Start(t).Tab(t)
	tab.Open(page(c.nodes[1]))
	settled(tab, 3)
	tab.Wait(contains("#workflows-list", "require the management token"))
	browsertest.Eval[bool](tab, fmt.Sprintf(`(sessionStorage.setItem("holdfast-token", %q), true)`, secret))
	// What is blocked comes first, by itself.
	tab.Wait(`document.querySelector("#workflows-note").textContent === "2 waiting, 1 blocked" && document.querySelector("#workflows-list td button")?.textContent === "parcel/b/1"`)
	tab.Click("#workflows-list td button")
	tab.Wait(`document.querySelectorAll("#workflow-body .steps li").length === 2 && document.querySelector("#workflow-body").textContent.includes("step <b>send</b>")`)
	tab.Wait(contains("#workflow-body", "no van"))
	tab.Screenshot("dashboard workflows")
	tab.View(browsertest.View{Width: 390, Height: 844})
	tab.Wait(`innerWidth === 390`)
	if browsertest.Eval[bool](tab, `document.documentElement.scrollWidth > innerWidth`) {
		t.Error("the page is wider than its window")
	}

	tab.Screenshot("dashboard workflows narrow")
	browsertest.Eval[bool](tab, `(() => { const s = document.querySelector("#workflows-stage"); s.value = "waiting"; return s.dispatchEvent(new Event("change")) })()`)
	tab.Wait(`document.querySelectorAll("#workflows-list td button").length === 2`)
}

// A workflow may finish after a node has counted it and before the node lists it.
func TestWorkflowCountMatchesList(t *testing.T) {
	c := newCluster(t, 1, 4)
	tab := browsertest.Start(t).Tab(t)
	tab.Open(page(c.nodes[0]))
	settled(tab, 1)
	browsertest.Eval[bool](tab, `(() => {
		const real = fetch, page = { types: [{ type: "parcel", running: 1, waiting: 2, retrying: 0, blocked: 0 }], workflows: [], next: "", silent: 0 }
		window.fetch = (path, options) => (path.startsWith("workflows?") ? Promise.resolve(Response.json(page)) : real(path, options))
		return document.dispatchEvent(new Event("visibilitychange"))
	})()`)
	tab.Wait(contains("#workflows-list", "No workflows are running."))
	if got := tab.Text("#workflows-note"); got != "2 waiting" {
		t.Errorf("got %q above an empty list of running workflows, want %q", got, "2 waiting")
	}
}

func TestFailedWorkflowCountAndLookup(t *testing.T) {
	notices := workflow.New("notice", func(ctx context.Context, w *workflow.Run, _ string) (int, error) {
		return workflow.Step(ctx, w, "send", func(context.Context) (int, error) {
			return 0, workflow.Permanent(errors.New("the <b>key</b> has expired"))
		})
	})
	notices.Shards = 20
	c := newCluster(t, 3, 30, notices)
	for i := range 8 {
		if _, err := notices.Run(t.Context(), c.nodes[0], fmt.Sprint("a/", i), "hello"); !errors.Is(err, workflow.ErrFailed) {
			t.Fatalf("got %v, want ErrFailed", err)
		}
	}

	tab := browsertest.Start(t).Tab(t)
	tab.Open(page(c.nodes[1]))
	settled(tab, 3)
	tab.Wait(`document.querySelector("#workflows-types td.bad:last-child")?.textContent === "8"`)
	tab.Wait(contains("#entity-type", "notice"))
	browsertest.Eval[bool](tab, fmt.Sprintf(`(sessionStorage.setItem("holdfast-token", %q),
		document.querySelector("#entity-type").value = "notice", document.querySelector("#entity-id").value = "a/1", true)`, secret))
	tab.Click("#entity-search")

	for _, want := range []string{"step send", "the <b>key</b> has expired", "hello"} {
		tab.Wait(contains("#entity-workflow", want))
	}
	tab.Wait(`document.querySelector("#entity-records").hidden`)
	tab.Screenshot("dashboard failed workflow")
}
