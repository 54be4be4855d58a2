package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/httpapi/internal/dashboard"
)

func TestDashboardPolicyAndCaching(t *testing.T) {
	base, _ := management(t, nil)
	ask := func(method, path, tag string) (status int, h http.Header) {
		t.Helper()
		status, _, h = call(t, client(t), method, base+path, "", "If-None-Match", tag)
		return status, h
	}
	for path, kind := range map[string]string{"/": "text/html", "/ui/main.js": "text/javascript", "/ui/style.css": "text/css", "/ui/icon.svg": "image/svg+xml"} {
		status, h := ask(http.MethodGet, path, "")
		if status != http.StatusOK || !strings.HasPrefix(h.Get("Content-Type"), kind) || h.Get("Content-Security-Policy") != dashboard.Policy ||
			h.Get("X-Content-Type-Options") != "nosniff" || h.Get("Referrer-Policy") != "no-referrer" || h.Get("Cache-Control") != "no-cache" {
			t.Errorf("GET %s got %d with %v, want %s under the policy", path, status, h, kind)
		}
		if again, _ := ask(http.MethodGet, path, h.Get("ETag")); again != http.StatusNotModified {
			t.Errorf("GET %s again got %d, want 304", path, again)
		}
		if head, _ := ask(http.MethodHead, path, ""); head != http.StatusOK {
			t.Errorf("HEAD %s got %d", path, head)
		}
		if post, _ := ask(http.MethodPost, path, ""); post != http.StatusMethodNotAllowed {
			t.Errorf("POST %s got %d, want 405", path, post)
		}
	}

	for _, path := range []string{"/ui/missing.js", "/ui/..%2f..%2fdashboard.go", "/ui/", "/index.html"} {
		if got, _ := ask(http.MethodGet, path, ""); got != http.StatusNotFound {
			t.Errorf("GET %s got %d, want 404", path, got)
		}
	}

	for _, pattern := range []string{"/", "/ui", "/ui/*"} {
		c := httpapi.Config{Routes: map[string]http.Handler{pattern: http.NotFoundHandler()}}
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "belongs to the server itself") {
			t.Errorf("Routes with %q got %v, want an error", pattern, err)
		}
	}
}
