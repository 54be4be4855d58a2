//go:build browser

package api_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

func TestSocketFromChromiumAndNode(t *testing.T) {
	const want = "hello pager.v1 [grüß] 4409 hello [grüß] 1009"
	n := nodeWith(t, nil, pagers)
	m := quietMux(n)
	m.Caller = byToken
	m.Public().Handle("GET /pager.mjs", http.FileServer(http.Dir("testdata")))
	m.Public().HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `<!doctype html><html lang="en"><link rel="icon" href="data:,"><title>Pager</title><p id="seen"></p>
			<script type="module">import { converse } from '/pager.mjs'; seen.textContent = await converse(location.hash.slice(1))</script>`)
	})
	s := newSite(t, pagerRoutes(m), false)
	socketOf := func(id string) string {
		if _, err := changePager.Ask(t.Context(), n, "acme/"+id, pagerEvent{Texts: []string{"hello"}}); err != nil {
			t.Fatal(err)
		}
		return strings.Replace(s.URL, "http", "ws", 1) + "/pagers/" + id + "?access_token=ann@acme"
	}

	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()
	script := fmt.Sprintf(`import { converse } from './testdata/pager.mjs'; console.log(await converse(%q))`, socketOf("node"))
	got, err := exec.CommandContext(ctx, "node", "--no-warnings", "--experimental-websocket", "--input-type=module", "--eval", script).CombinedOutput()
	if strings.TrimSpace(string(got)) != want {
		t.Errorf("Node.js (20.10 or later): got %q, %v, want %q", got, err, want)
	}

	tab := browsertest.Start(t).Tab(t)
	tab.Open(s.URL + "/#" + socketOf("chromium"))
	tab.Wait(`seen.textContent !== ""`)
	if got := tab.Text("#seen"); got != want {
		t.Errorf("Chromium: got %q, want %q", got, want)
	}

	tab.Allow(`WebSocket`)
	tab.Open(strings.Replace(s.URL, "127.0.0.1", "localhost", 1) + "/#" + socketOf("other-site"))
	tab.Wait(`seen.textContent !== ""`)
	if got := tab.Text("#seen"); !strings.HasPrefix(got, "1006") {
		t.Errorf("a page of another site: got %q, want no connection", got)
	}
}
