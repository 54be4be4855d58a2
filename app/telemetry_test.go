package app_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/telemetry"
	"github.com/holdfast-go/holdfast/observe"
)

// exportedBy runs a node that serves one request. It returns the node's ID, and the collector's input by path.
func exportedBy(t *testing.T) (node string, received map[string]string) {
	t.Helper()
	var mu sync.Mutex
	received = map[string]string{}
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a partial body fails the test
		mu.Lock()
		defer mu.Unlock()
		received[r.URL.Path] += string(body)
	}))
	defer collector.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	p := shop()
	var tracing *observe.Tracing
	p.Setup = func(_ context.Context, env *app.Env) error {
		tracing = env.Config.Observe.Tracing
		return nil
	}
	p.Background = func(ctx context.Context, n *holdfast.Node) error {
		defer stop()
		node = string(n.Self().ID)
		telemetry.HTTP(http.NotFoundHandler(), nil, tracing).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
		return nil
	}
	if code, stderr := serve(ctx, t, p, "--journal=memory", "--trace-ratio=1", "--app-version=7.1.0"); code != 0 {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	return node, received
}

func TestOpenTelemetryVariables(t *testing.T) {
	slowtest.Skip(t)
	for variables, want := range map[string]struct{ traces, metrics bool }{
		"":                          {true, false},
		"METRICS_EXPORTER=otlp":     {true, true},
		"TRACES_SAMPLER=always_off": {false, false},
		"METRICS_EXPORTER=OTLP TRACES_EXPORTER=none":                                                    {false, true},
		"METRICS_EXPORTER=otlp SDK_DISABLED=TRUE EXPORTER_OTLP_PROTOCOL=grpc":                           {false, false},
		"METRICS_EXPORTER=otlp EXPORTER_OTLP_PROTOCOL=grpc EXPORTER_OTLP_TRACES_PROTOCOL=http/protobuf": {true, false},
	} {
		t.Run(variables, func(t *testing.T) {
			t.Setenv("OTEL_SERVICE_NAME", "checkout")
			t.Setenv("OTEL_RESOURCE_ATTRIBUTES", "cloud.availability_zone=north")
			for variable := range strings.FieldsSeq(variables) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv("OTEL_"+name, value)
			}

			node, received := exportedBy(t)
			for path, isExported := range map[string]bool{"/v1/traces": want.traces, "/v1/metrics": want.metrics} {
				for _, attribute := range []string{"checkout", "north", "7.1.0", node} {
					if got := strings.Contains(received[path], attribute); got != isExported {
						t.Errorf("%s has received %q: %v, want %v", path, attribute, got, isExported)
					}
				}
			}
		})
	}
}
