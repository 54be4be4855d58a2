package page

import (
	"embed"
	"net/http"
	"strings"

	"github.com/swaggest/swgui/v5/static"
	"github.com/vearutop/statigz"
)

//go:embed index.html bank.js bank.css docs.html docs.js
var files embed.FS

// Routes adds the teller's page and Swagger UI to m. They may connect only to their own origin and to peers, which
// are the bank's other nodes.
func Routes(m *http.ServeMux, peers []string) {
	policy := "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self' " + strings.Join(peers, " ") +
		"; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
	m.HandleFunc("GET /{$}", file(policy, "index.html", "text/html; charset=utf-8"))
	m.HandleFunc("GET /bank.js", file(policy, "bank.js", "text/javascript; charset=utf-8"))
	m.HandleFunc("GET /bank.css", file(policy, "bank.css", "text/css; charset=utf-8"))

	// Package v5emb serves these assets with one line, as the tutorial shows. However, it uses html/template, which
	// forces the linker to keep unused methods, and would add 10 MB to the bank's image.
	m.HandleFunc("GET /docs/{$}", file(policy, "docs.html", "text/html; charset=utf-8"))
	m.HandleFunc("GET /docs/docs.js", file(policy, "docs.js", "text/javascript; charset=utf-8"))
	m.Handle("GET /docs/", http.StripPrefix("/docs", statigz.FileServer(static.FS)))
}

func file(policy, name, kind string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Type", kind)
		h.Set("Content-Security-Policy", policy)
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-cache") // nodes may run different versions
		http.ServeFileFS(w, r, files, name)
	}
}
