//go:build browser

package dashboard_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

type (
	order struct {
		Items int
		Last  line
	}
	line struct {
		Product string
		Serial  int64
	}
)

func contains(selector, text string) string {
	return fmt.Sprintf(`document.querySelector(%q).textContent.includes(%q)`, selector, text)
}

func TestEntityPage(t *testing.T) {
	orders := persistence.NewType("order", func(o order, l line) order { return order{o.Items + 1, l} })
	items := func(o order) int { return o.Items }
	add := persistence.Handle(orders, "add", func(_ order, l line) ([]line, error) { return []line{l}, nil }, items)
	erase := persistence.Erase(orders, "erase", func(order, bool) ([]line, error) { return nil, nil }, items)
	persistence.Remind(orders,
		func(o order) []persistence.Reminder {
			return []persistence.Reminder{{Name: "payment-due", Due: time.Date(2999, 3, 1, 12, 0, 0, 0, time.UTC)}}[:min(o.Items, 1)]
		},
		func(context.Context, persistence.Result[order], persistence.Reminder) ([]line, error) {
			return nil, nil
		})
	orders.Shards = 30
	c := newCluster(t, 3, 30, orders)
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()

	const id, markup = "acme/zoë 4711", `<img src="x" onerror="document.title='broken'">`
	put := func(id string, l line) {
		t.Helper()
		if _, err := add.Ask(ctx, c.nodes[0], id, l); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 25 {
		put(id, line{"Green tea", int64(i)})
		put(fmt.Sprint("acme/", 100+i), line{"Coffee", 1})
	}

	tab := browsertest.Start(t).Tab(t)
	tab.View(browsertest.View{Width: 1440, Height: 900})
	tab.Open(page(c.nodes[0]))
	settled(tab, 3)
	tab.Wait(`document.querySelectorAll("#entity-type option").length === 2`)
	if !browsertest.Eval[bool](tab, `["#wrong", "#entity-form", "#traffic-table"].every((s) => document.querySelector(s).getBoundingClientRect().bottom < document.querySelector("#shards").getBoundingClientRect().top)`) {
		t.Error("the problems, the search and the traffic must precede the shards")
	}

	browsertest.Eval[string](tab, `document.querySelector("#entity-type").value = "order"`)
	search := func(text string) {
		t.Helper()
		tab.Fill("#entity-id", text)
		tab.Click("#entity-search")
	}

	// The search asks for the token.
	tab.Allow(`/cluster/entity.*: 404`)
	search("acme/")
	tab.Fill("#order-token", "a-token-that-is-wrong")
	tab.Press("Enter")
	tab.See("#order-error", "does not accept this token")
	tab.Fill("#order-token", secret)
	tab.Press("Enter")
	tab.Wait(`document.querySelectorAll("#entity-ids button").length === 24`)
	tab.Screenshot("dashboard entity list")
	tab.Click("#entity-next")
	tab.Wait(`document.querySelectorAll("#entity-ids button").length === 2 && document.querySelector("#entity-next").hidden`)
	search("nobody")
	tab.See("#entity-found", "No ID of type order starts with “nobody”. Enter the start of a full ID, such as “acme/100”.")
	search("acme/101 ")
	tab.See("#entity-title", "order acme/101")

	// The page never chooses a tenant, and lists an ID even if it is also the prefix of others.
	put("zed/a", line{"Cocoa", 1})
	search("a")
	tab.See("#entity-found", "Select the tenant whose “a” you mean")
	tab.Wait(contains("#entity-ids li", "zed/a") + ` && document.querySelector("#entity").hidden`)

	// New events appear without a reload, as text, and with exact numbers.
	search(id)
	tab.Wait(contains("#entity-events", "#25") + " && " + contains("#entity-reminders", "payment-due"))
	put(id, line{markup, 1<<53 + 1})
	tab.Wait(contains("#entity-events li", "#26") + " && " + contains("#entity-state", `"Items": 26`))
	for _, selector := range []string{"#entity-state", "#entity-events"} {
		if got := tab.Text(selector); !strings.Contains(got, "<img src=") || !strings.Contains(got, "9007199254740993") {
			t.Errorf("%s shows %q, want the markup as text and the exact serial number", selector, got)
		}
	}

	tab.Screenshot("dashboard entity 1440")
	tab.View(browsertest.View{Width: 390, Height: 844})
	tab.Wait(`innerWidth === 390`)
	if browsertest.Eval[bool](tab, `document.documentElement.scrollWidth > innerWidth`) {
		t.Error("the page is wider than its window")
	}

	tab.Screenshot("dashboard entity 390")

	// The header does not cover the focus.
	browsertest.Eval[bool](tab, `document.querySelector("#entity-close").focus(), document.activeElement.scrollIntoView(), true`)
	tab.See("#entity-close", "")
	tab.Click("#entity-older")
	tab.Wait(`document.querySelectorAll("#entity-events li").length === 6 && document.querySelector("#entity-older").hidden`)
	tab.Wait(`document.activeElement.id === "entity-events"`)
	tab.Click("#entity-newest")
	tab.Wait(contains("#entity-events li", "#26"))

	// Going back to the time of an entry includes it, and a new event does not change the page of the past.
	browsertest.Eval[bool](tab, `Object.assign(document.querySelector("#entity-at"), {
		value: new Date(document.querySelector("#entity-events time").textContent).toISOString().slice(0, 19),
	}).dispatchEvent(new Event("change"))`)
	tab.Wait(contains("#entity-live", "events 7 to 26"))
	tab.Click("#entity-older")
	tab.Wait(contains("#entity-live", "events 1 to 6"))
	browsertest.Eval[bool](tab, `performance.clearResourceTimings(), true`)
	put(id, line{"Green tea", 27})
	tab.Wait(`performance.getEntriesByType("resource").filter((r) => r.name.includes("cluster/entity?")).length > 2`)
	if got := tab.Text("#entity-live"); got != "events 1 to 6" {
		t.Errorf("got %q, want the same page", got)
	}

	// Contents leave the page when the entity is erased, or the token is removed.
	if _, err := erase.Ask(ctx, c.nodes[0], id, true); err != nil {
		t.Fatal(err)
	}

	tab.Wait(contains("#entity-problem", "has been erased") + " && !" + contains("#entity", "Green tea"))
	search("acme/100")
	tab.Wait(contains("#entity-state", "Coffee"))
	tab.Click("#token")
	tab.Wait("!" + contains(".entities", "Coffee") + " && !" + contains(".entities", "acme/100"))
}

func TestEntityHistoryLeadsToWorkflow(t *testing.T) {
	stock := persistence.NewType("stock", func(n, change int) int { return n + change })
	change := persistence.Handle(stock, "change", func(n, by int) ([]int, error) {
		if n+by < 0 {
			return nil, fmt.Errorf("%w: only %d left", sharding.Reject("sold-out"), n)
		}
		return []int{by}, nil
	}, func(n int) int { return n })
	refills := workflow.New("refill", func(ctx context.Context, w *workflow.Run, n int) (int, error) { return change.Ask(ctx, w, "tea", n) })
	stock.Shards, refills.Shards = 4, 4
	c := newCluster(t, 1, 4, stock, refills)
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()
	for _, id := range []string{"r1", "r2"} {
		if _, err := refills.Run(ctx, c.nodes[0], id, 21); err != nil {
			t.Fatal(err)
		}
	}

	tab := browsertest.Start(t).Tab(t)
	tab.View(browsertest.View{Width: 1440, Height: 900})
	tab.Open(page(c.nodes[0]))
	settled(tab, 1)
	tab.Wait(contains("#entity-type", "stock"))
	browsertest.Eval[string](tab, `document.querySelector("#entity-type").value = "stock"`)
	tab.Fill("#entity-id", "tea")
	tab.Click("#entity-search")
	tab.Fill("#order-token", secret)
	tab.Press("Enter")
	tab.Wait(contains("#entity-state", "42"))

	// A rejection appears although it does not change the entity.
	if _, err := change.Ask(sharding.CommandID(ctx, "order-7"), c.nodes[0], "tea", -50); err == nil {
		t.Fatal("the change succeeded")
	}
	tab.Wait(contains("#entity-events li", "sold-out") + " && " + contains("#entity-events li", "only 42 left") + " && " + contains("#entity-events li", "order-7"))
	tab.Screenshot("dashboard entity history")

	browsertest.Eval[bool](tab, `Object.assign(document.querySelector("#entity-at"), { value: "2001-02-03T04:05" }).dispatchEvent(new Event("change"))`)
	tab.Wait(contains("#entity-state-time", "2001") + " && " + contains("#entity-state", "no event up to that time") + " && !" +
		contains("#entity-events", "sold-out"))
	if got := tab.Text("#entity-facts"); strings.Contains(got, "Revision") {
		t.Errorf("got %q, want no revision before the first event", got)
	}

	tab.Click("#entity-newest")
	tab.Wait(contains("#entity-events", "order-7"))
	tab.Click("#entity-events button")
	tab.See("#entity-search-note", "No stored workflow has sent this command.")
	tab.Click("#entity-events li:nth-child(2) button")
	tab.See("#entity-title", "refill r2")
}

func TestRunningWorkflowShowsSteps(t *testing.T) {
	naps := workflow.New("nap", func(ctx context.Context, w *workflow.Run, _ int) (int, error) { return 0, w.Sleep(ctx, time.Hour) })
	naps.Shards = 4
	c := newCluster(t, 1, 4, naps)
	if err := naps.Start(t.Context(), c.nodes[0], "n1", 7); err != nil {
		t.Fatal(err)
	}

	tab := browsertest.Start(t).Tab(t)
	tab.Open(page(c.nodes[0]) + "#type=nap&id=n1")
	tab.Fill("#order-token", secret)
	tab.Press("Enter")
	tab.See("#entity-workflow .tag", "waiting")
	tab.Wait(`document.querySelector("#entity-records").hidden`)
}

// The table shows the change between samples, and does not count rejections as errors.
func TestTrafficTable(t *testing.T) {
	c := newCluster(t, 1, 4)
	tab := browsertest.Start(t).Tab(t)
	tab.Open(page(c.nodes[0]))
	settled(tab, 1)
	got := browsertest.Eval[string](tab, `import("./ui/traffic.js").then(({ take }) => {
		const sample = (upMs, asks, failed, rejected, counts) => ({ node: { id: "n" }, upMs,
			types: [{ type: "t", asks, failed, rejected, latency: counts.map((count, i) => ({ upToMs: [1, 25, 0][i], count })) }] })
		take(sample(1000, 500, 50, 0, [0, 500, 0]))
		take(sample(11000, 1500, 80, 20, [900, 580, 20]))
		return [...document.querySelector("#traffic-table tbody tr").cells].map((c) => c.textContent).join("|")
	})`)
	if want := "t|100|1%|2%|≤1 ms|>25 ms"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// The panel appears with the first socket, and shows the change between samples.
func TestSocketsTable(t *testing.T) {
	c := newCluster(t, 1, 4)
	tab := browsertest.Start(t).Tab(t)
	tab.Open(page(c.nodes[0]))
	settled(tab, 1)
	got := browsertest.Eval[string](tab, `import("./ui/sockets.js").then(({ take }) => {
		const panel = document.querySelector("#sockets-panel"), before = panel.hidden
		const sample = (upMs, messages, busyMs, closes, rejections) => ({ node: { id: "n" }, upMs, sockets: 5, socketCapacity: 90,
			socketRoutes: [{ route: "/a", messages, busyMs, closes, rejections }] })
		take(sample(1000, { ok: 500 }, 100, { 1000: 4 }, {}))
		take(sample(11000, { ok: 1450, malformed: 50 }, 3100, { 1000: 4, 1007: 50 }, { memory: 7 }))
		return [before, panel.hidden, ...[...panel.querySelector("tbody tr").cells].map((c) => c.textContent)].join("|")
	})`)
	if want := "true|false|/a|100|3 ms|malformed: 50|1007 malformed: 50|memory: 7"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
