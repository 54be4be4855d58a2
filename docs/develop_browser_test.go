//go:build browser

package docs_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
)

// TestTutorialBankInBrowser uses the API's page before and after the tutorial adds authentication, and then the frontend
// of the guide to development. It also takes the tutorial's screenshot, which 'make picture' installs.
func TestTutorialBankInBrowser(t *testing.T) {
	dir := t.TempDir()
	requireThisModule(t, dir)
	open, authenticated := cutPage(t, readPage(t, tutorial), "\n## Authenticate users\n")
	guide, _ := cutPage(t, readPage(t, developGuide), "\n## Log in a workflow\n")
	browser := browsertest.Start(t)
	trusted, untrusted := serveEmptyPage(t), serveEmptyPage(t)

	// Each subtest extends the program, and continues with the data of the previous one.
	startBank := func(t *testing.T, text string) string {
		writeProgram(t, dir, text)
		inTutorial(t, dir, "run", "-exec", "cp", ".", "bank")
		base := porttest.Row(t, 200)
		env := []string{found(t, tutorial, `(BANK_USERS=\S+) go run`), "BANK_FRONTEND=" + trusted}
		startDevWith(t, dir, "bank", base, env, "--nodes=1")
		return fmt.Sprint("http://127.0.0.1:", base)
	}
	deposit := func(t *testing.T, tab *browsertest.Tab, key, want string) {
		parameters := map[string]string{"id": "alice", "Idempotency-Key": key}
		if got := tab.CallInSwaggerUI("/accounts/{id}/moves", parameters, `{"amount": 100}`); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}

	t.Run("open", func(t *testing.T) {
		bank, tab := startBank(t, open), browser.Tab(t)
		patiently(t, bank+"/accounts/alice/moves -d amount=100 -H 'Idempotency-Key: first'") // the page repeats it
		tab.View(browsertest.View{Width: 1000, Height: 600, Still: true})
		tab.Open(bank + "/docs/")
		deposit(t, tab, "first", `"balance": 100`)

		// Shorten the page for the screenshot.
		browsertest.Eval[bool](tab, `document.head.insertAdjacentHTML("beforeend", "<style>"+
			".information-container, .responses-wrapper { display: none }"+
			".body-param__text { min-height: 0 !important }</style>"), true`)
		tab.ScreenshotThirdParty("api-page")
	})

	t.Run("authenticated", func(t *testing.T) {
		bank, tab := startBank(t, authenticated), browser.Tab(t)
		tab.Allow(`/moves: 403`)
		tab.Open(bank + "/docs/")
		deposit(t, tab, "second", "not-a-teller")

		tab = browser.Tab(t)
		tab.Open(bank + "/docs/")
		tab.Click(".btn.authorize")
		tab.Fill(".auth-container input", "secret2")
		tab.Click(".auth-container .authorize")
		tab.Click(".btn-done")
		deposit(t, tab, "second", `"balance": 200`)
	})

	t.Run("frontend", func(t *testing.T) {
		bank, tab := startBank(t, guide), browser.Tab(t)
		scripts, _ := fences(t, developGuide, "js")
		script := "(async () => {" + strings.ReplaceAll(scripts[0], "http://127.0.0.1:9000", bank) + "return balance})()"

		tab.Allow(`CORS|net::ERR_FAILED`)
		tab.Open(untrusted)
		if got, err := browsertest.Try[int](tab, script); err == nil {
			t.Errorf("an untrusted page got the balance %d, want an error", got)
		}

		tab.Open(trusted)
		if got := browsertest.Eval[int](tab, script); got != 205 {
			t.Errorf("got the balance %d, want 205", got)
		}
	})
}

// serveEmptyPage returns the origin of a new server.
func serveEmptyPage(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<!doctype html><title>Frontend</title>")
	}))
	t.Cleanup(server.Close)
	return strings.Replace(server.URL, "127.0.0.1", "localhost", 1)
}
