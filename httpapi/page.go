package httpapi

import (
	"bytes"
	"fmt"
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast/httpapi/internal/dashboard"
)

// handleDashboard handles GET / with the page.
func (s *service) handleDashboard(w http.ResponseWriter, r *http.Request) error {
	return servePage(w, r, dashboard.Index)
}

// handleDashboardFile handles GET /ui/{file}.
func (s *service) handleDashboardFile(w http.ResponseWriter, r *http.Request) error {
	return servePage(w, r, pathParam(r, "file"))
}

func servePage(w http.ResponseWriter, r *http.Request, name string) error {
	f, ok := dashboard.Lookup(name)
	if !ok {
		return &Problem{Status: http.StatusNotFound, Code: "not-found", Detail: fmt.Sprintf("the dashboard has no file %.100q", name)}
	}
	h := w.Header()
	h.Set("Content-Type", f.Type)
	h.Set("ETag", f.Tag)
	h.Set("Cache-Control", "no-cache") // the next request may reach a node of another version
	h.Set("Content-Security-Policy", dashboard.Policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(f.Content))
	return nil
}
