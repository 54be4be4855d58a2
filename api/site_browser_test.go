//go:build browser

package api_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
)

// otherPage tries all ways by which a page can reach another site, and says which have worked.
const otherPage = `<!doctype html><html lang="en"><title>Other</title><h1>Other</h1><p id="done"></p><script type="module">
const url = 'SERVICE/tallies/site', worked = [];
const attempt = (name, f) => f().then(r => { if (r !== 'opaque') worked.push(name); }, () => {});
await attempt('read', () => fetch(url).then(r => r.text()));
await attempt('read with cookies', () => fetch(url, { credentials: 'include' }).then(r => r.text()));
await attempt('json', () => fetch(url, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: '{"by":1}' }));
await attempt('form', () => fetch(url, { method: 'POST', mode: 'no-cors', body: new URLSearchParams({ by: 1 }) }).then(r => r.type));
await attempt('text', () => fetch(url, { method: 'POST', mode: 'no-cors', body: '{"by":1}' }).then(r => r.type));
await attempt('stream', () => new Promise((yes, no) => Object.assign(new EventSource(url), { onmessage: yes, onerror: no })));
await attempt('script', () => new Promise((yes, no) => document.head.append(Object.assign(document.createElement('script'), { src: url, onload: yes, onerror: no }))));
done.textContent = worked.join(', ') || 'nothing';
</script>`

// A page of another site can neither send commands nor read responses.
func TestCrossSitePageIsRejected(t *testing.T) {
	m := routes(t)
	request{"POST", "/tallies/site", asJSON, `{"by":5}`, 200, `{"n":5}`}.send(t, m)
	srv := httptest.NewServer(m)
	defer srv.Close()
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		_, _ = io.WriteString(w, strings.Replace(otherPage, "SERVICE", srv.URL, 1))
	}))
	defer other.Close()

	tab := browsertest.Start(t).Tab(t)
	tab.Allow(`.`) // the browser reports each attempt
	tab.Open(strings.Replace(other.URL, "127.0.0.1", "localhost", 1))
	tab.Wait(`done.textContent !== ""`)
	if got := tab.Text("#done"); got != "nothing" {
		t.Errorf("a page of another site could do this: %s", got)
	}
	request{"GET", "/tallies/site", "", "", 200, `{"n":5}`}.send(t, m)
}
