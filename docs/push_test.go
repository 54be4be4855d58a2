//go:build system

package docs_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"

	collector "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	"google.golang.org/protobuf/proto" //nolint:depguard // for the messages of OpenTelemetry, not for those of the nodes

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// receiver is a collector that remembers of each metric which cluster pushed it.
type receiver struct {
	mu   sync.Mutex
	from map[string]string
	err  error
}

func (c *receiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var got collector.ExportMetricsServiceRequest
	body, err := io.ReadAll(r.Body)
	if err == nil {
		err = proto.Unmarshal(body, &got)
	}
	if err != nil || r.URL.Path != "/v1/metrics" {
		c.err = err
		http.Error(w, "no metrics", http.StatusBadRequest)
		return
	}

	for _, resource := range got.GetResourceMetrics() {
		cluster := ""
		for _, a := range resource.GetResource().GetAttributes() {
			if a.GetKey() == "service.name" {
				cluster = a.GetValue().GetStringValue()
			}
		}
		for _, scope := range resource.GetScopeMetrics() {
			for _, m := range scope.GetMetrics() {
				c.from[m.GetName()] = cluster
			}
		}
	}
	w.Header().Set("Content-Type", "application/x-protobuf")
}

// TestDocumentedProgramPushesMetrics runs what the page shows, with a receiver on this
// machine in the place of the page's.
func TestDocumentedProgramPushesMetrics(t *testing.T) {
	slowtest.Skip(t)
	const page = "how-to/monitoring.md"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}

	var program string
	blocks, _ := fences(t, page, "go")
	for _, b := range blocks {
		if strings.HasPrefix(b, "package main\n") {
			program = b
		}
	}

	c := &receiver{from: map[string]string{}}
	server := httptest.NewServer(c)
	defer server.Close()
	const endpoint = "OTEL_EXPORTER_OTLP_ENDPOINT"
	if !strings.Contains(string(text), endpoint+"=http://") {
		t.Errorf("%s does not say where the metrics go", page)
	}

	t.Setenv(endpoint, server.URL)
	if serves(t, map[string]string{"main.go": program}, string(text)) == 0 {
		t.Errorf("%s asks nothing", page)
	}
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, name := range []string{"holdfast.ready", "holdfast.generation", "go_goroutines", "http.server.request.duration", "shop.visits"} {
		if c.from[name] != "shop" {
			t.Errorf("%s came from %q, want shop; error %v", name, c.from[name], c.err)
		}
	}
}
