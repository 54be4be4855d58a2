// Package page serves the chat's web page. Its scripts and styles are embedded, and need no build step or
// external resources.
package page

import (
	"embed"
	"net/http"
	"strings"
)

//go:embed index.html chat.js view.js chat.css
var files embed.FS

// Routes adds the page to m. The page may connect only to its own origin and to peers, which are the chat's
// other nodes.
func Routes(m *http.ServeMux, peers []string) {
	connect := []string{"'self'"}
	for _, p := range peers {
		connect = append(connect, p, strings.Replace(p, "http", "ws", 1))
	}
	policy := "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src " + strings.Join(connect, " ") + "; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
	m.HandleFunc("GET /{$}", file(policy, "index.html", "text/html; charset=utf-8"))
	m.HandleFunc("GET /chat.js", file(policy, "chat.js", "text/javascript; charset=utf-8"))
	m.HandleFunc("GET /view.js", file(policy, "view.js", "text/javascript; charset=utf-8"))
	m.HandleFunc("GET /chat.css", file(policy, "chat.css", "text/css; charset=utf-8"))
}

func file(policy, name, kind string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Type", kind)
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cache-Control", "no-cache") // nodes may run different versions
		http.ServeFileFS(w, r, files, name)
	}
}
