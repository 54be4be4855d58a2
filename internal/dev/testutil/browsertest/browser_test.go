//go:build browser

package browsertest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func serve(t *testing.T, html string) string {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.Header().Set("Content-Security-Policy", "default-src 'self' 'unsafe-inline'; img-src data:; connect-src *")
		_, _ = fmt.Fprint(w, `<!doctype html><html lang="en"><title>page</title><link rel="icon" href="data:,">`+html)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

// observed is a test that is not failed by what it is told.
type observed struct {
	testing.TB
	said []string
}

type fatal struct{}

func (o *observed) Helper() {}
func (o *observed) Errorf(format string, args ...any) {
	o.said = append(o.said, fmt.Sprintf(format, args...))
}

func (o *observed) Fatalf(format string, args ...any) {
	o.said = append(o.said, fmt.Sprintf(format, args...))
	panic(fatal{})
}

func TestPageErrorsAreFound(t *testing.T) {
	browser := Start(t)
	for _, c := range []struct{ name, html, want string }{
		{"nothing", `<script>console.log("fine")</script>`, ""},
		{"console", `<script>console.error("so", "bad", 7)</script>`, "console: so bad 7"},
		{"exception", `<script>throw new Error("oops")</script>`, "exception: Uncaught Error: oops"},
		{"rejection", `<script>Promise.reject(new Error("oops"))</script>`, "exception: Uncaught (in promise) Error: oops"},
		{"status", `<script src="/missing.js"></script>`, "/missing.js: 404"},
		{"refused", `<script>fetch("http://127.0.0.1:1/").catch(() => {})</script>`, "request: GET http://127.0.0.1:1/"},
		{"policy", `<script>addEventListener("load", () => { const i = new Image(); i.src = "/picture"; document.body.append(i) })</script>`, "Content Security Policy"},
	} {
		t.Run(c.name, func(t *testing.T) {
			tab := browser.Tab(t)
			tab.Open(serve(t, c.html))
			if c.want == "" {
				return // the end of the test looks
			}

			deadline := time.After(tab.time)
			look := time.NewTicker(lookEvery)
			defer look.Stop()
			for len(tab.Problems()) == 0 {
				select {
				case <-look.C:
				case <-deadline:
					t.Fatalf("got no problem, want %q", c.want)
				}
			}

			if got := strings.Join(tab.Problems(), "\n"); !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
			tab.Allow(`.`)
			if got := tab.Problems(); len(got) > 0 {
				t.Errorf("got %q, want none when all are allowed", got)
			}
		})
	}
}

func TestTabsShareNothing(t *testing.T) {
	browser := Start(t)
	url := serve(t, `<main><h1>Names</h1><label>Name <input id="name"></label><p id="said"></p></main>
		<script>document.querySelector("#name").onkeydown = (e) => { if (e.key === "Enter") document.querySelector("#said").textContent = e.target.value }</script>`)
	anna, ben := browser.Tab(t), browser.Tab(t)
	anna.Open(url)
	ben.Open(url)
	anna.Fill("#name", "Berta")
	anna.Fill("#name", "Anna ü")
	anna.Press("Enter")
	if got := anna.Text("#said"); got != "Anna ü" {
		t.Errorf("got %q, want the last text", got)
	}

	Eval[any](anna, `localStorage.setItem("name", "Anna"), document.cookie = "name=Anna", 1`)
	if got := Eval[string](ben, `String(localStorage.getItem("name")) + document.cookie`); got != "null" {
		t.Errorf("got %q in the other tab, want nothing of the first", got)
	}
	anna.View(View{Width: 400, Height: 700, Dark: true, Still: true})
	if got := Eval[string](anna, `[innerWidth, innerHeight, matchMedia("(prefers-color-scheme: dark)").matches, matchMedia("(prefers-reduced-motion)").matches].join()`); got != "400,700,true,true" {
		t.Errorf("got view %s, want 400,700,true,true", got)
	}

	anna.Screenshot("browsertest: own page")
	picture, err := os.ReadFile(filepath.Join("..", "..", "..", "..", Screenshots, "browsertest-own-page.png"))
	if err != nil || !strings.HasPrefix(string(picture), "\x89PNG") {
		t.Errorf("got a screenshot of %d bytes, %v, want a PNG", len(picture), err)
	}
	if browser.Process() == os.Getpid() || browser.Process() <= 1 {
		t.Errorf("got process %d, want that of the browser", browser.Process())
	}
}

func TestTimeoutReportsPageContent(t *testing.T) {
	tab := Start(t).Tab(t)
	tab.Open(serve(t, `<p>good morning</p>`))
	watch := &observed{TB: t}
	tab.tb, tab.time = watch, time.Second
	defer func() { tab.tb = t }()

	for _, step := range []func(){func() { tab.Wait("false") }, func() { tab.Click("#missing") }, func() { tab.Press("Meta") }} {
		func() {
			defer func() {
				if r := recover(); r != (fatal{}) {
					t.Errorf("got %v, want the step to fail the test", r)
				}
			}()
			step()
		}()
	}

	if len(watch.said) != 3 || !strings.Contains(watch.said[0], "good morning") || !strings.Contains(watch.said[1], "good morning") || !strings.Contains(watch.said[2], "no key") {
		t.Errorf("got %q, want what the page shows", watch.said)
	}
}

func TestAccessibilityProblemsAreFound(t *testing.T) {
	tab := Start(t).Tab(t)
	for body, want := range map[string]string{
		`<main><h1>Bank</h1><label>Name <input></label></main>`:      "",
		`<main><h1>Bank</h1><input></main>`:                          "label: ",
		`<main><h1 style="color: #ccc">Bank</h1><p>Hello</p></main>`: "color-contrast: ",
	} {
		tab.Open(serve(t, body))
		watch := &observed{TB: t}
		tab.tb = watch
		tab.checkAccessibility("page")
		tab.tb = t
		if got := strings.Join(watch.said, "\n"); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", body, got, want)
		}
	}
}

func TestShowsOnlyVisibleElements(t *testing.T) {
	tab := Start(t).Tab(t)
	tab.Open(serve(t, `<p id="plain">text</p><p id="hidden" hidden>text</p>
		<div style="width: 50px; overflow: hidden"><p id="clipped" style="width: 100px">text</p></div>
		<div style="position: relative"><p id="covered">text</p><div style="position: absolute; inset: 0"></div></div>
		<p id="below" style="margin-top: 100vh">text</p>`))
	for id, want := range map[string]bool{"plain": true, "hidden": false, "clipped": false, "covered": false, "below": false} {
		if got := tab.Shows("#"+id, "text"); got != want {
			t.Errorf("%s: got %v, want %v", id, got, want)
		}
	}
}

func TestProxyIsNotSecureContext(t *testing.T) {
	proxy := StartProxy(t, strings.TrimPrefix(serve(t, `<p>text</p>`), "http://"))
	tab := Start(t).Tab(t)
	tab.Open(proxy.URL)
	tab.See("p", "text")
	if Eval[bool](tab, "isSecureContext") {
		t.Error("got a secure context, want plain HTTP")
	}
}
