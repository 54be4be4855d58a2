package page

import (
	"embed"
	"net/http"
	"strings"
)

//go:embed index.html bank.js bank.css
var files embed.FS

// Routes adds the page to m. The page may connect only to its own origin and to peers, which are the bank's
// other nodes.
func Routes(m *http.ServeMux, peers []string) {
	policy := "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self' " + strings.Join(peers, " ") +
		"; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
	m.HandleFunc("GET /{$}", file(policy, "index.html", "text/html; charset=utf-8"))
	m.HandleFunc("GET /bank.js", file(policy, "bank.js", "text/javascript; charset=utf-8"))
	m.HandleFunc("GET /bank.css", file(policy, "bank.css", "text/css; charset=utf-8"))
}

func file(policy, name, kind string) http.HandlerFunc {
	body, err := files.ReadFile(name)
	return func(w http.ResponseWriter, _ *http.Request) {
		if err != nil { // not reached: it is embedded
			http.Error(w, "the page is missing", http.StatusInternalServerError)
			return
		}
		h := w.Header()
		h.Set("Content-Type", kind)
		h.Set("Content-Security-Policy", policy)
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-cache") // nodes may run different versions
		_, _ = w.Write(body)               // fails only if the client has disconnected
	}
}
