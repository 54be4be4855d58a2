package privacy_test

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

const token = "0123456789abcdef0123456789abcdef"

// start starts a node. It stops at the end of the test, or when stop is called.
func start(t *testing.T, store journal.Journal, log *slog.Logger, entities ...sharding.Entity) (n *holdfast.Node, stop func()) {
	t.Helper()
	n, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "privacy", Entities: entities, Journal: store, Logger: log, StrictTenants: true, DrainIdle: time.Millisecond,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Management: holdfast.Management{Tokens: []string{token}, AllowEntityCalls: true},
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		t.Fatal(err)
	}

	stop = sync.OnceFunc(func() {
		if err := n.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return n, stop
}

// send returns the status and body of a response. For a stream, it returns the text up to the first event.
func send(t *testing.T, method, url, body string, header ...string) (int, string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read

	var text []byte
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") {
		for piece := make([]byte, 1<<16); err == nil && !strings.Contains(string(text), "data: "); {
			var n int
			n, err = resp.Body.Read(piece) // the server writes an event in one piece
			text = append(text, piece[:n]...)
		}
	} else if text, err = io.ReadAll(resp.Body); err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// operations returns the operations in the OpenAPI document of a server, such as "GET /people/{id}".
func operations(t *testing.T, base string) (out []string) {
	t.Helper()
	_, text := send(t, "GET", base+"/openapi.json", "")
	var document struct {
		Paths map[string]map[string]json.RawMessage
	}
	if err := json.Unmarshal([]byte(text), &document); err != nil || len(document.Paths) == 0 {
		t.Fatalf("the OpenAPI document has no paths: %v", err)
	}

	for _, path := range slices.Sorted(maps.Keys(document.Paths)) {
		for method := range document.Paths[path] {
			if method != "parameters" {
				out = append(out, strings.ToUpper(method)+" "+path)
			}
		}
	}
	return out
}

// managementRequest is a request to the management port.
type managementRequest struct {
	method, url, body string
	readOnly          bool
}

// managementRequests returns a request to each management route. They address the person and the workflow
// "acme/eve".
func managementRequests(t *testing.T, n *holdfast.Node) (out []managementRequest) {
	t.Helper()
	base := "http://" + n.ManagementAddr()
	fill := strings.NewReplacer(
		"/workflows/{type}", "/workflows/letter", "{type}", "person", "{id}", "acme%2Feve", "{shard}", "0", "{node}", string(n.Self().ID),
		"{name}", "mailing", "{version}", "1", "{profile}", "goroutine", "{file}", "main.js",
	)
	queries := map[string]string{
		"/cluster/entities": "?type=person", "/cluster/entity": "?type=person&id=acme/eve",
		"/cluster/entity/history": "?type=person&id=acme/eve&state=true&until=2200-01-01T00:00:00Z",
	}
	for _, operation := range append(operations(t, base), "GET /metrics") {
		method, path, _ := strings.Cut(operation, " ")
		q := managementRequest{method: method, url: base + fill.Replace(path) + queries[path], readOnly: method == "GET"}
		if path == "/cluster/sbr/simulate" {
			q.body, q.readOnly = `{}`, true
		}
		if strings.Contains(q.url, "{") {
			t.Fatalf("%s has a wildcard without a value", operation)
		}
		out = append(out, q)
	}
	return out
}

// asOperator sends a read-only request with the token. It must succeed, or the test would not cover its route.
func (q managementRequest) asOperator(t *testing.T) string {
	t.Helper()
	status, body := send(t, q.method, q.url, q.body, "Authorization", "Bearer "+token)
	if status >= 400 && q.method == "GET" && !strings.HasSuffix(q.url, "/ready") {
		t.Errorf("%s %s with the token: got %d %s", q.method, q.url, status, body)
	}
	return body
}
