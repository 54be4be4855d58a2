//go:build browser

package dashboard_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestEachViewOfThePage(t *testing.T) {
	c := newCluster(t, 3, 1000)
	tab := browsertest.Start(t).Tab(t)
	tab.Open(page(c.nodes[0]) + "#token=" + secret) // for the IDs of hot entities
	settled(tab, 3)
	// The page's own node tells what is hot on it; the cluster may still even out its shards.
	hot := func() string {
		id, _ := hosted(c.nodes[0], 1000, `<img src="x" onerror="alert(%d)">`)
		return id
	}
	c.load(t, always("ann"), always("ben"), always("a-customer-with-a-rather-long-name@example.org"), hot, hot, hot, hot)
	tab.Wait(`document.querySelector("#hot-list").textContent.includes("<img src")`) // as text
	tab.Wait(`document.querySelector("#journal-pairs").textContent.includes("mean")`)
	tab.Wait(`[...document.querySelectorAll("#zones .memory")].filter((p) => /^memory .*MiB/.test(p.textContent)).length === 3`)
	tab.Wait(`/account.[\d.]+.KiB/.test(document.querySelector("#zones").textContent) && document.querySelector("#types-table").textContent.includes("KiB")`)
	t.Logf("first paint after %.0f ms, shards painted after %.0f ms", browsertest.Eval[float64](tab, `performance.getEntriesByName("first-contentful-paint")[0].startTime`),
		browsertest.Eval[float64](tab, `performance.getEntriesByName("shards")[0].startTime`))
	narrowEnough := func() {
		t.Helper()
		if wide := browsertest.Eval[bool](tab, `document.documentElement.scrollWidth > innerWidth`); wide {
			t.Error("the page is wider than its window")
		}
	}
	tab.Wait(`(() => {
		window.shifted ??= (new PerformanceObserver((list) => list.getEntries().forEach((e) => (window.shifted += e.value))).observe({ type: "layout-shift", buffered: true }), 0)
		return document.querySelector("#wrong").dataset.level === "ok" && document.documentElement.dataset.content === "here"
	})()`)
	if shifted := browsertest.Eval[float64](tab, "window.shifted"); shifted >= 0.1 {
		t.Errorf("got a layout shift of %.3f while the page loads, want below 0.1", shifted)
	}

	tab.Screenshot("dashboard light")
	narrowEnough()
	tab.View(browsertest.View{Width: 1720, Height: 1000, Dark: true})
	tab.Wait(`getComputedStyle(document.documentElement).getPropertyValue("--ground").trim() === "#101413"`)
	tab.Screenshot("dashboard dark")
	tab.View(browsertest.View{Width: 390, Height: 844})
	tab.Wait(`innerWidth === 390`)
	tab.Screenshot("dashboard narrow")
	narrowEnough()
	tab.Click(".shards canvas")
	tab.Wait(`document.querySelector("#detail-body").textContent.includes("Next: ")`)
	tab.Wait(`(() => {
		const at = document.querySelector("#detail-body").getBoundingClientRect();
		return at.top >= 0 && at.bottom <= innerHeight;
	})()`)
	tab.Screenshot("dashboard narrow shard")
	tab.Click("#detail-close")
	tab.View(browsertest.View{})
	tab.Click("#as-table")
	tab.Wait(`document.querySelectorAll("#tables tbody tr").length === 3 && document.querySelector("#tables").textContent.includes("running")`)
	tab.Screenshot("dashboard table")
	tab.Click("#token")
	for _, where := range []string{"localStorage.length", "sessionStorage.length", "document.cookie.length"} {
		if n := browsertest.Eval[int](tab, where); n != 0 {
			t.Errorf("got %s %d, want that the page keeps nothing without a token", where, n)
		}
	}
}

func TestLeavingNodeIsShownWithMoves(t *testing.T) {
	c := newCluster(t, 3, 200)
	tab := browsertest.Start(t).Tab(t)
	tab.Open(page(c.nodes[0]))
	settled(tab, 3)
	// A rolling update: a new member comes, and an old one leaves.
	fresh := c.start("1.5.0")
	tab.Wait(fmt.Sprintf(`document.querySelector(".members").innerText.includes(%q) && document.querySelector(".members").innerText.includes("v1.5.0")`, fresh.Self().Addr))
	old := c.nodes[2]
	tab.Wait(`document.querySelector("#moves-table .phases") && !document.querySelector("#moves-table tr.open")`)
	busy := c.on(t, old, 200, "busy-%d") // its shard moves when it is done
	free := sync.OnceFunc(func() { close(release) })
	defer free()

	held := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(sharding.CommandID(context.Background(), "held"), waittest.Limit(t))
		defer cancel()
		_, err := c.pay.Ask(ctx, old, busy, deposit{-1})
		held <- err
	}()
	<-entered
	leaves := make(chan error, 1)
	go func() { leaves <- old.Shutdown(context.Background()) }()
	tab.Wait(`document.querySelector('[data-key="Moving"] dd span').textContent === "1" && document.querySelector("#moves-table tr.open .why")?.textContent === "its owner is leaving"`)
	if got := tab.Text(".shards h3"); !strings.Contains(got, "1 moving") {
		t.Errorf("got %q, want the same number of moving shards as in the summary", got)
	}

	tab.Screenshot("dashboard rolling update")
	free()
	if err := <-held; err != nil {
		t.Errorf("the call that a move had to wait for: %v", err)
	}
	if err := <-leaves; err != nil {
		t.Error(err)
	}

	settled(tab, 3)
	tab.Wait(fmt.Sprintf(`!document.querySelector(".members").innerText.includes(%q)`, old.Self().Addr))
	tab.Wait(`document.querySelector("#moves-table .phases") && !document.querySelector("#moves-table tr.open")`)
	from := browsertest.Eval[[]string](tab, `[...document.querySelectorAll("#moves-table tbody tr")].filter((tr) => tr.cells[7].textContent === "its owner is leaving").map((tr) => tr.cells[2].textContent)`)
	if len(from) < 10 {
		t.Errorf("got %d moves because the owner is leaving, want those of its shards", len(from))
	}

	for _, addr := range from {
		if addr != old.Self().Addr {
			t.Errorf("got a move from %s because its owner is leaving, want %s", addr, old.Self().Addr)
		}
	}
	tab.Wait(`document.querySelector("#moves-table .phases .drain")`)
}

func TestDashboardNoticesNodeLossAndReturn(t *testing.T) {
	c := newCluster(t, 3, 30)
	tab := browsertest.Start(t).Tab(t)
	tab.Allow(`net::ERR_`)
	victim := c.nodes[1]
	tab.Open(page(victim))
	settled(tab, 3)
	if err := victim.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}

	tab.Wait(`!document.querySelector("#gone").hidden && document.querySelector("#gone-since").textContent && document.documentElement.dataset.link === "gone"`)
	tab.Wait(`document.querySelector("#gone-next").textContent.startsWith("Trying again")`)
	tab.Screenshot("dashboard node gone")
	if shards := tab.Text("#facts"); !strings.Contains(shards, "30") {
		t.Errorf("got %q, want the last state to stay", shards)
	}

	c.again(t, 1)
	settled(tab, 3) // by itself
	tab.Wait(`document.querySelector("#gone").hidden`)
}

func TestDashboardSimulatesPartition(t *testing.T) {
	c := newCluster(t, 3, 30)
	tab := browsertest.Start(t).Tab(t)
	tab.Open(page(c.nodes[0]))
	settled(tab, 3)
	tab.Click("#whatif-suggestions button")
	tab.Wait(`document.querySelectorAll("#whatif-answer .side").length === 2`)
	if got := tab.Text("#whatif-answer .goes-on"); !strings.Contains(got, "2 of 3 voters, a quorum") {
		t.Errorf("got %q for the side that goes on, want the two voters", got)
	}

	tab.Screenshot("dashboard what if")
	tab.Allow(`/cluster/sbr/simulate: 422`)
	tab.Fill("#whatif-partition", "moon|*")
	tab.Press("Enter")
	tab.Wait(`document.querySelector("#whatif-error").textContent.includes("moon") && document.activeElement.id === "whatif-partition"`)
	tab.Fill("#whatif-partition", "eu-1a,eu-1b|*")
	tab.Press("Enter")
	tab.Wait(`document.querySelector("#whatif-error").textContent === "" && document.querySelector("#whatif-answer .stops")`)
}

func TestCordonRequiresTokenAndShowsPreview(t *testing.T) {
	c := newCluster(t, 3, 30)
	browser := browsertest.Start(t)
	tab := browser.Tab(t)
	tab.Open(page(c.nodes[0]))
	settled(tab, 3)
	cordoned := func() bool {
		return browsertest.Eval[bool](tab, `fetch("cluster/placement").then((r) => r.json()).then((p) => p.nodes.some((n) => n.cordon !== "open"))`)
	}
	tab.Click(`[data-operation="cordon"]`)
	tab.Wait(`document.querySelector("#order").open && document.activeElement.id === "order-token"`)
	tab.Press("Enter")
	tab.Wait(`document.querySelector("#order-error").textContent.startsWith("Enter the token")`)
	tab.Fill("#order-token", "a-token-that-is-wrong")
	tab.Press("Enter")
	tab.Wait(`document.querySelector("#order-error").textContent === "The node does not accept this token."`)
	if cordoned() || browsertest.Eval[int](tab, "sessionStorage.length") != 0 {
		t.Error("a wrong token was kept, or had an effect")
	}

	tab.Fill("#order-token", secret)
	tab.Press("Enter")
	tab.Wait(`document.querySelector("#order-plan").textContent.includes("Planned changes") && document.activeElement.id === "order-go"`)
	if cordoned() {
		t.Error("the dry run had an effect")
	}

	tab.Screenshot("dashboard cordon")
	tab.Press("Enter")
	tab.Wait(`!document.querySelector("#order").open && [...document.querySelectorAll(".members .tag")].some((tag) => tag.textContent === "cordoned")`)
	if !cordoned() {
		t.Error("the page shows a cordon that is not there")
	}
	if kept := browsertest.Eval[string](tab, `JSON.stringify({...sessionStorage}) + JSON.stringify({...localStorage}) + document.cookie`); kept != `{"holdfast-token":"`+secret+`"}{}` {
		t.Errorf("the page keeps %s, want the token in the session's storage only", kept)
	}

	// The token is there now: drain goes to its plan at once, and may be left.
	tab.Click(`.zone:last-child [data-operation="drain"]`)
	tab.Wait(`document.querySelector("#order-plan").textContent.includes("Planned changes") && !document.querySelector("#order-go").disabled`)
	tab.Screenshot("dashboard drain")
	tab.Press("Escape")
	tab.Wait(`!document.querySelector("#order").open`)
	tab.Click(`.zone:last-child [data-operation="drain"]`)
	tab.Wait(`!document.querySelector("#order-go").disabled`)
	tab.Press("Enter")
	tab.Wait(`!document.querySelector("#order").open && [...document.querySelectorAll(".members .tag")].some((tag) => tag.textContent === "drained")`)
	tab.Wait(`document.activeElement.dataset.operation === "uncordon"`)
	tab.Click(`.zone:last-child [data-operation="uncordon"]`)
	tab.Wait(`!document.querySelector("#order-go").disabled`)
	tab.See("#order-plan p", "needs about 15 shards") // the first node is still cordoned
	tab.Press("Enter")
	tab.Wait(`!document.querySelector("#order").open && ![...document.querySelectorAll(".members .tag")].some((tag) => tag.textContent.startsWith("drain"))`)
	tab.Click(`[data-operation="uncordon"]:not([hidden])`)
	tab.Wait(`document.querySelector("#order-plan").textContent.includes("Planned changes") && document.activeElement.id === "order-go"`)
	tab.Press("Enter")
	tab.Wait(`!document.querySelector("#order").open && ![...document.querySelectorAll(".members .tag")].some((tag) => tag.textContent === "cordoned")`)
	tab.Click("#token")
	if n := browsertest.Eval[int](tab, "sessionStorage.length"); n != 0 {
		t.Errorf("got %d entries after the token was forgotten, want none", n)
	}
}

// whereFocusIs names the element with the focus as a screen reader would.
const whereFocusIs = `(() => {
	const el = document.activeElement
	if (el === document.body) return ""
	const name = el.getAttribute("aria-label") || document.getElementById(el.getAttribute("aria-labelledby"))?.textContent || [...(el.labels ?? [])].map((l) => l.textContent).join() || el.textContent.trim()
	const box = el.getBoundingClientRect()
	return el.tagName + " " + (name || "WITHOUT A NAME") + (box.width && box.height ? "" : " INVISIBLE")
})()`

func TestPageIsUsableByKeyboard(t *testing.T) {
	c := newCluster(t, 3, 30)
	tab := browsertest.Start(t).Tab(t)
	tab.View(browsertest.View{Still: true})
	tab.Open(page(c.nodes[0]))
	settled(tab, 3)
	tab.Press("Tab")
	tab.Wait(`document.activeElement.className === "skip"`)
	tab.Press("Enter")
	tab.Wait(`document.activeElement.id === "shards"`)
	tab.Press("Tab", "Tab", "Tab")
	tab.Wait(`document.activeElement.tagName === "CANVAS" && document.activeElement.getAttribute("aria-label").startsWith("account: 30 shards, all running")`)
	tab.Press("ArrowRight", "ArrowRight", "ArrowRight")
	tab.Wait(`document.querySelector(".pointed").textContent.startsWith("account/2 runs on 127.0.0.1:")`)
	tab.Press("End")
	tab.Wait(`document.querySelector(".pointed").textContent.startsWith("account/29 ")`)
	tab.Press("Enter")
	tab.Wait(`document.querySelector("#detail-title").textContent === "account/29" && document.querySelector("#detail-body").textContent.includes("Next: ")`)
	tab.Screenshot("dashboard keyboard")
	// Everything that can be reached has a name, and the way is that of the page.
	var path []string
	seen := map[string]bool{}
	for range 60 {
		tab.Press("Tab")
		at := browsertest.Eval[string](tab, whereFocusIs)
		if at == "" || seen[at] {
			break
		}
		seen[at] = true
		path = append(path, at)
	}

	all := strings.Join(path, "\n")
	for _, bad := range []string{"WITHOUT A NAME", "INVISIBLE"} {
		if strings.Contains(all, bad) {
			t.Errorf("%s: the way through the page is\n%s", bad, all)
		}
	}

	at := -1
	for _, want := range []string{"BUTTON Close the details", "DIV List of moves", "BUTTON Cordon 127", "BUTTON Drain 127", "INPUT Partition", "SELECT Strategy", "BUTTON Simulate"} {
		next := strings.Index(all, want)
		if next <= at {
			t.Errorf("%s does not come next on the way through the page:\n%s", want, all)
		}
		at = next
	}

	if nameless := browsertest.Eval[int](tab, `[...document.querySelectorAll("main section")].filter((s) => !s.getAttribute("aria-label") && !document.getElementById(s.getAttribute("aria-labelledby"))).length`); nameless != 0 {
		t.Errorf("%d regions have no name", nameless)
	}
}
