//go:build browser

package dashboard_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
)

func TestResultsAreInWindow(t *testing.T) {
	c := newCluster(t, 3, 300)
	for i := range 30 {
		for _, id := range []string{"acme/ann", fmt.Sprint("acme/ann-", i)} {
			if _, err := c.pay.Ask(t.Context(), c.nodes[0], id, deposit{1}); err != nil {
				t.Fatal(err)
			}
		}
	}
	proxy := browsertest.StartProxy(t, c.nodes[0].ManagementAddr())
	tab := browsertest.Start(t).Tab(t)
	tab.Allow(browsertest.IgnoredOpenerPolicy)
	tab.Open(proxy.URL)
	settled(tab, 3)
	tab.Wait(`/v1\.4\.0 · build.\w+/.test(document.querySelector("#zones").textContent)`)

	// A link with a token also works if the page is already open.
	browsertest.Eval[string](tab, `location.hash = "token=a-token-that-is-wrong"`)
	tab.See("#order-error", "does not accept this token")
	tab.Press("Escape")
	tab.See("#token", "Enter token")
	browsertest.Eval[string](tab, fmt.Sprintf(`location.hash = "token=%s"`, secret))
	tab.See("#token", "Forget token")
	tab.Wait(`location.hash === ""`)

	tab.Allow(`/cluster/entity/history\?type=account&id=ann&.*: 404`) // the ID lacks its tenant
	for _, window := range browsertest.Windows() {
		tab.View(window)
		tab.Fill("#entity-id", "ann")
		tab.Press("Enter")
		tab.See("#entity-found", "Select the tenant")
		tab.Click("#entity-ids button")
		tab.See("#entity-title", "account acme/ann")
		tab.See("#entity-state pre", `"Balance": 30`)
		tab.ScreenshotWindow("dashboard-found")
		tab.Click("#entity-close")

		tab.Click(`[data-operation="drain"]`)
		tab.See("#order-plan p", "shards will move")
		tab.See("#order-go", "Drain")
		tab.Press("Escape")
	}

	// The page recovers from the proxy's errors.
	tab.Allow(`: 502`)
	proxy.Lose(func(*http.Request) bool { return true })
	tab.Fill("#entity-id", "acme/ann")
	tab.Press("Enter")
	tab.See("#entity-error", "502")
	proxy.Lose(nil)
	tab.Wait(contains("#entity-state", "Balance"))
}

// The problem report omits short interruptions, but the headline must agree with the numbers below it.
func TestHeadlineAgreesWithShards(t *testing.T) {
	c := newCluster(t, 1, 4)
	tab := browsertest.Start(t).Tab(t)
	tab.Open(page(c.nodes[0]))
	settled(tab, 1)
	tab.See("#wrong-level", "Healthy")

	const render = `Promise.all([import("./ui/problems.js"), import("./ui/model.js")]).then(([problems, { Model }]) => {
		const model = new Model(), member = (id, status) => ({ id, status, addr: "127.0.0.1:1", zone: "" })
		model.take({ members: [member("node-1.a", "up"), member("node-2.a", "down"), member("node-2.b", "joining")] })
		model.takePlacement({ nodes: [{ id: "node-1.a", cordon: %q }] })
		model.takeShards({ type: "account", rows: %s })
		problems.render(model)
		return [model.expected([{ about: "node-2" }]), ...[...document.querySelector("#wrong header").children].map((el) => el.textContent)].join("|")
	})`
	for _, c := range []struct{ cordon, rows, want string }{
		{"open", `[{state: "running"}, {state: "moving"}]`, "2|Healthy|Nodes: 1."},
		{"open", `[{state: "running"}, {state: "unassigned", to: {id: "node-1.a"}}]`, "2|Reassigning shards|1 of 2 shards has no owner."},
		{"open", `[{state: "running"}, {state: "unassigned"}]`, "2|Partial outage|1 of 2 shards has no owner."},
		{
			"draining", `[{state: "unassigned"}, {state: "unassigned"}]`,
			"2|Outage|2 of 2 shards have no owner. Every remaining node is cordoned or drained (node-1). Uncordon one under Members.",
		},
	} {
		if got := browsertest.Eval[string](tab, fmt.Sprintf(render, c.cordon, c.rows)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.rows, got, c.want)
		}
	}
}
