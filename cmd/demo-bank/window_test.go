//go:build browser && unix

package main

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
)

func openAccount(tab *browsertest.Tab, account string) {
	tab.Fill("#account", account)
	tab.Press("Enter")
	tab.See("#title", account)
}

func TestResultsAreInWindow(t *testing.T) {
	d := startDev(t, "node", 1, t.TempDir()+"/data")
	tab := browsertest.Start(t).Tab(t)
	tab.Allow(`: 400`) // the rejections
	tab.Open(fmt.Sprintf("http://127.0.0.1:%d/", d.Base))

	for _, window := range browsertest.Windows() {
		account := fmt.Sprintf("%s%04d", strings.Repeat("W", 60), window.Width)
		for i := range 30 {
			d.send(t, "/accounts/"+account+"/deposit", fmt.Sprint("in", i), `{"amount":100000}`)
		}
		d.send(t, "/accounts/"+account+"/withdraw", "out", `{"amount":1000000}`)
		tab.View(window)
		openAccount(tab, account)
		tab.Wait(`document.querySelectorAll("#lines tr").length === 31`)

		tab.Fill("#cash-amount", "9000000")
		tab.Click("#withdraw")
		tab.See("#cash-results .refused", "Not enough money. The balance is 2,000,000.")
		tab.ScreenshotWindow("bank-refused")
		tab.Fill("#to", strings.Repeat("M", 64))
		tab.Fill("#transfer-amount", "10")
		tab.Press("Enter")
		tab.See("#transfer-results .done", "Transfer 10")
		tab.Wait(`/^[0-9a-f]{32}$/.test(document.querySelector("#lines .id")?.textContent)`)

		// The second click arrives while the refund is in flight.
		const refund = `[aria-label="Refund line 31"]`
		browsertest.Eval[bool](tab, fmt.Sprintf(`(b => (b.focus(), b.click(), b.click(), true))(document.querySelector(%q))`, refund))
		tab.See("#statement-results .done", "Refund 1,000,000 of line 31")
		tab.Wait(fmt.Sprintf(`!document.querySelector(%q) && document.activeElement.ariaLabel === "Comment on line 31"`, refund))
		if tab.Shows("#statement-results .refused", "") {
			t.Error("the refund was sent twice")
		}

		d.send(t, "/accounts/"+account+"/withdraw", "last", `{"amount":1000000}`)
		tab.Wait(`document.querySelectorAll("#lines tr").length === 34`)
		browsertest.Eval[bool](tab, `(document.querySelector(".statement").scrollIntoView(), true)`)
		tab.See(`[aria-label="Refund line 34"]`, "")
		tab.See(`[aria-label="Comment on line 34"]`, "")
		tab.ScreenshotWindow("bank-statement")
	}
}

// A proxy's error page does not show whether the request has run.
func TestPageBehindPlainHTTPProxy(t *testing.T) {
	d := startDev(t, "node", 1, t.TempDir()+"/data")
	proxy := browsertest.StartProxy(t, fmt.Sprintf("127.0.0.1:%d", d.Base))
	tab := browsertest.Start(t).Tab(t)
	tab.Allow(`: 502|CORS policy|/nodes: (405|net::ERR_)`) // the nodes' own addresses reject the proxy's origin
	tab.Open(proxy.URL)

	var deposits atomic.Int32
	proxy.Lose(func(r *http.Request) bool { return r.Method == http.MethodPost && deposits.Add(1) == 1 })
	tab.Fill("#cash-amount", "50")
	tab.Click("#deposit")
	tab.See("#cash-results .done", "once, after 2 attempts")
	if got := statementOf(t, d.Base, "42"); len(got) != 1 {
		t.Errorf("got %+v, want one deposit", got)
	}

	proxy.Lose(func(*http.Request) bool { return true })
	tab.See("#asof", "No node is responding")
	proxy.Lose(nil)
	tab.See("#asof", "1 transaction")
	tab.Fill("#to", "bob")
	tab.Fill("#transfer-amount", "20")
	tab.Click("#send")
	tab.See("#balance", "30")
	tab.Wait(`document.querySelector("#nodes .up") && !document.querySelector("#nodes .down")`)
}

func TestCommentAppearsInOtherTab(t *testing.T) {
	d := startDev(t, "node", 1, t.TempDir()+"/data")
	d.send(t, "/accounts/alice/deposit", "first", `{"amount":5}`)
	browser := browsertest.Start(t)
	writer, reader := browser.Tab(t), browser.Tab(t)
	for _, tab := range []*browsertest.Tab{writer, reader} {
		tab.Open(fmt.Sprintf("http://127.0.0.1:%d/", d.Base))
		openAccount(tab, "alice")
		tab.See("#lines button", "Comment")
	}

	for _, text := range []string{"wages", "rent"} {
		writer.Click("#lines button")
		writer.Fill("#comment-text", text)
		writer.Press("Enter")
		writer.See("#lines .said", text)
		reader.See("#lines .said", text)
	}

	// The tabs of one browser share localStorage, so the account must be stored elsewhere.
	reader.Reload()
	reader.See("#title", "alice")
	if n := browsertest.Eval[int](reader, "localStorage.length"); n != 0 {
		t.Errorf("got %d entries in localStorage, want none", n)
	}
}

func TestPageLeavesPausedNode(t *testing.T) {
	d := startDev(t, "node", 3, t.TempDir()+"/data", "--no-replace")
	d.send(t, "/accounts/42/deposit", "first", `{"amount":50}`)
	tab := browsertest.Start(t).Tab(t)
	tab.Allow(`net::ERR_|: 503`)
	tab.Open(fmt.Sprintf("http://127.0.0.1:%d/", d.Base+101))
	tab.Wait(`document.querySelectorAll("#nodes .up").length === 3 && document.querySelectorAll("#lines tr").length === 1`)

	d.Pause(t, 1)
	tab.Fill("#cash-amount", "7")
	tab.Click("#deposit")
	for _, window := range browsertest.Windows() {
		tab.View(window)
		tab.See("#cash-results li", "Deposit 7")
		tab.ScreenshotWindow("bank-failover")
	}
	tab.See("#cash-results .done", "Deposit 7")
	tab.See("#nodes .down", "node-1")
}

// The bank records the ID of a transfer in an entity of type remittance, which does not show the outcome.
func TestDashboardFindsFinishedTransfer(t *testing.T) {
	d := startDev(t, "node", 1, t.TempDir()+"/data")
	d.send(t, "/accounts/42/deposit", "first", `{"amount":50}`)
	tab := browsertest.Start(t).Tab(t)
	tab.Open(fmt.Sprintf("http://127.0.0.1:%d/", d.Base))
	tab.Fill("#to", "bob")
	tab.Fill("#transfer-amount", "20")
	tab.Press("Enter")
	id := tab.Text("#lines .id")

	tab.Open(d.Out.Find(t, `Dashboard +(http://\S+)`, 1)[0])
	tab.See("#token", "Forget token")
	tab.Wait(`document.querySelector("#entity-type").textContent.includes("remittance")`)
	tab.Click("#workflows-types button")
	tab.See("#entity-ids button", id)

	browsertest.Eval[string](tab, `document.querySelector("#entity-type").value = "remittance"`)
	tab.Fill("#entity-id", id)
	tab.Allow(`/cluster/entity/history.*: 404`) // the ID lacks its tenant
	tab.Press("Enter")
	tab.See("#entity-found", "Select the tenant")
	tab.Click("#entity-ids button")
	tab.See("#entity-related p", "The workflow transfer has the same ID, and is done")
	tab.ScreenshotWindow("dashboard-remittance")
	tab.Click("#entity-related button")
	tab.See("#entity-title", "transfer tenant-a/"+id)
}

// The last node is paused while the others are drained, so its shards have nowhere to go.
func TestDashboardExplainsOutageOfDrainedCluster(t *testing.T) {
	d := startDev(t, "node", 3, t.TempDir()+"/data", "--traffic", "--no-replace")
	tab := browsertest.Start(t).Tab(t)
	tab.Allow(`: 50[34]`)
	tab.Open(d.Out.Find(t, `Dashboard +(http://\S+)`, 1)[0])
	tab.See("#token", "Forget token")
	apply := func(operation, result string) {
		tab.Click(fmt.Sprintf(`[aria-label=%q]`, operation))
		tab.See("#order-plan p", result)
		tab.ScreenshotWindow("dashboard-plan")
		tab.Click("#order-go")
		tab.Wait(`!document.querySelector("#order").open && (scrollTo(0, 0), true)`)
	}
	for i := 1; i <= 2; i++ {
		apply(fmt.Sprint("Drain node-", i), "shards will move")
		tab.Wait(fmt.Sprintf(`[...document.querySelectorAll(".members .tag")].filter((tag) => tag.textContent === "drained").length === %d`, i))
	}

	d.Pause(t, 3)
	for _, window := range browsertest.Windows() {
		tab.View(window)
		tab.See("#wrong-summary", "Every remaining node is cordoned or drained (node-1, node-2). Uncordon one")
		tab.See("#wrong-level", "Outage")
		tab.ScreenshotWindow("dashboard-failover")
	}
	apply("Uncordon node-1", "needs about 1,388 shards")
	tab.Wait(`!document.querySelector('[data-key="Shards running"]').className`)
}
