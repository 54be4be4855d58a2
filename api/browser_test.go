//go:build browser

package api_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
)

// followPage follows a room as the manual says.
const followPage = `<!doctype html><html lang="en"><title>Room</title><h1>Room</h1><p id="text"></p><script>
const lines = [], source = new EventSource('/rooms/a/lines')
source.addEventListener('state', e => lines.push('state ' + e.data))
source.onmessage = e => lines.push(JSON.parse(e.data))
let all, patches = 0
const whole = new EventSource('/patched/a')
whole.onmessage = e => text.textContent = (all = JSON.parse(e.data)).length
whole.addEventListener('patch', e => {
  for (const op of JSON.parse(e.data)) all.splice(op.path.slice(1), 0, op.value)
  patches++
  text.textContent = all.length
})
</script>`

func TestBrowserResumesStream(t *testing.T) {
	s := newStage(t)
	s.mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		_, _ = io.WriteString(w, followPage)
	})
	s.mux.HandleFunc("GET /favicon.ico", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	do(s, s.say, "a", strings.Repeat("x", 1000))
	tab := browsertest.Start(t).Tab(t)
	tab.Allow("ERR_|net::")
	tab.Open(s.url)
	tab.Wait(`lines.join() === "state 1" && text.textContent === "1"`)
	want := []string{"state 1"}
	for i := range 6 {
		if i%2 == 1 {
			s.conns.cut()
		}
		line := fmt.Sprint("line ", i)
		want = append(want, line)
		do(s, s.say, "a", line)
		tab.Wait(fmt.Sprintf(`lines.join() === %q && all.length === %d && all.at(-1) === %q`, strings.Join(want, ","), i+2, line))
	}

	if n := browsertest.Eval[int](tab, "patches"); n == 0 {
		t.Error("got no patch, want some in place of whole answers")
	}
}
