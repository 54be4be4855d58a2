//go:build browser && unix

package main

import (
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
)

// remit runs the transfer r1 from account 42, which first receives the amount.
func (d *devRun) remit(t *testing.T, tenant, to string) {
	t.Helper()
	for _, r := range []struct{ method, path, body string }{
		{http.MethodPost, "/accounts/42/deposit", `{"amount":5}`},
		{http.MethodPut, "/remittance/r1", fmt.Sprintf(`{"sourceAccountNo":"42","destinationAccountNo":%q,"amount":5}`, to)},
	} {
		url := fmt.Sprintf("http://127.0.0.1:%d%s", d.Base, r.path)
		req, err := http.NewRequestWithContext(t.Context(), r.method, url, strings.NewReader(r.body))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("X-Tenant-Id", tenant)
		req.Header.Set("Content-Type", "application/json")
		if r.method == http.MethodPost {
			req.Header.Set("Idempotency-Key", "for-r1")
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode >= http.StatusMultipleChoices {
			t.Fatalf("%s %s: got %s", r.method, r.path, resp.Status)
		}
	}
}

func TestPageShowsTransfers(t *testing.T) {
	d := startDev(t, "node", 1, t.TempDir()+"/data")
	d.remit(t, "tenant-a", "anna")
	d.remit(t, "tenant-b", "ben")
	tab := browsertest.Start(t).Tab(t)
	tab.Allow(`: 400`) // the rejection
	tab.Open(fmt.Sprintf("http://127.0.0.1:%d/", d.Base))

	// Two tenants can use the same transfer ID.
	tab.See("#lines td", "Transfer to anna")
	tab.Fill("#tenant", "tenant-b")
	tab.Press("Enter")
	tab.See("#lines td", "Transfer to ben")

	tab.Fill("#to", "ben")
	tab.Fill("#transfer-amount", "9")
	tab.Click("#send")
	tab.See("#transfer-results .refused", "Not enough money.")

	for _, window := range browsertest.Windows() {
		tab.View(window)
		browsertest.Eval[bool](tab, `document.documentElement.style.fontSize = "24px", true`)
		browsertest.Eval[bool](tab, `document.querySelector("#lines").scrollIntoView({ block: "center" }), true`)
		tab.See("#lines button", "Comment")
		tab.ScreenshotWindow("bank-large-text")
	}
}

func TestPageContinuesPayments(t *testing.T) {
	d := startDev(t, "node", 1, t.TempDir()+"/data", "--no-replace")
	proxy := browsertest.StartProxy(t, fmt.Sprintf("127.0.0.1:%d", d.Base))
	tab := browsertest.Start(t).Tab(t)
	tab.Allow(`: 502|: 400|CORS policy|net::ERR_|/nodes: 405`)
	tab.Open(proxy.URL)
	isPayment := func(r *http.Request) bool { return r.Method == http.MethodPost }

	// The deposit goes to the account in the field, although Open is not pressed. A reload does not lose or repeat it.
	proxy.Lose(isPayment)
	tab.Fill("#account", "carol")
	tab.Fill("#cash-amount", "50")
	tab.Click("#deposit")
	tab.See("#cash-results .again", "Trying again")
	tab.ReloadDespiteWarning()
	tab.See("#cash-results .again", "Deposit 50")
	proxy.Lose(nil)
	tab.See("#cash-results .done", "Deposit 50")
	if got := statementOf(t, d.Base, "carol"); len(got) != 1 {
		t.Errorf("got %+v, want one deposit", got)
	}

	// A late rejection does not appear under another account.
	proxy.Lose(isPayment)
	tab.Fill("#cash-amount", "70")
	tab.Click("#withdraw")
	tab.See("#cash-results .again", "Trying again")
	openAccount(tab, "dave")
	proxy.Lose(nil)
	tab.Wait(`document.querySelector("#orders .refused em")?.textContent === "Account carol"`)
	if tab.Shows("#cash-results li", "") {
		t.Error("carol's rejection appears under dave")
	}

	d.Signal(t, 1, syscall.SIGKILL)
	tab.Wait(`document.querySelector("#answering").textContent === "No node is responding."`)
}

// The dashboard's own tests use simpler IDs and keys than the bank.
func TestDashboardExplainsAccounts(t *testing.T) {
	d := startDev(t, "node", 1, t.TempDir()+"/data")
	d.remit(t, "tenant-a", "anna")
	d.remit(t, "tenant-b", "ben")
	d.send(t, "/accounts/ben/withdraw", "too-early", `{"amount":7}`)

	tab := browsertest.Start(t).Tab(t)
	tab.Allow(`/cluster/entity.*: 404`)
	tab.View(browsertest.View{Width: 1280, Height: 900, Still: true})
	tab.Open(d.Out.Find(t, `Dashboard +(http://\S+)`, 1)[0])
	tab.See("#token", "Forget token")
	tab.Wait(`[...document.querySelectorAll("#entity-type option")].some((o) => o.value === "account")`)
	search := func(id string) {
		t.Helper()
		browsertest.Eval[string](tab, `document.querySelector("#entity-type").value = "account"`)
		tab.Fill("#entity-id", id)
		tab.Press("Enter")
	}

	// Only tenant-b has an account ben, but the user may mean the one whose only command was rejected.
	search("ben")
	tab.See("#entity-ids button", "tenant-b/ben")
	if tab.Shows("#entity-title", "ben") {
		t.Error("the search has chosen a tenant")
	}
	search("tenant-a/ben")
	tab.See("#entity-events .rejected pre", "holds 0, which is less than 7")
	tab.ScreenshotWindow("dashboard-bank-rejected")

	// The address of the page refers to the open entity.
	search("tenant-a/42")
	tab.See("#entity-events button", "Find workflow")
	tab.Reload()
	tab.See("#entity-title", "account tenant-a/42")
	tab.Wait(`document.querySelector("#entity-events button") !== null`)
	tab.ScreenshotWindow("dashboard-bank-account")
	tab.Click("#entity-events button")
	tab.Wait(`document.querySelector("#entity-title").textContent === "transfer tenant-a/r1"`)
	tab.Wait(`document.querySelector("#entity-workflow .steps") !== null`)
	tab.ScreenshotWindow("dashboard-bank-transfer")
}
