package telemetry_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/holdfast-go/holdfast/internal/telemetry"
)

// The variables also apply to a program's own Reader and TracerProvider. /metrics is always served.
func TestSDKDisabled(t *testing.T) {
	t.Setenv("OTEL_SDK_DISABLED", "true")
	tr, _, spans := tracing(t)
	reader := sdk.NewManualReader()
	m := registered(t, telemetry.MetricsConfig{Reader: reader})
	request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody)
	telemetry.HTTP(http.NotFoundHandler(), m, tr).ServeHTTP(httptest.NewRecorder(), request)

	if err := reader.Collect(t.Context(), &metricdata.ResourceMetrics{}); !errors.Is(err, sdk.ErrReaderShutdown) || len(spans.GetSpans()) > 0 {
		t.Errorf("got %v from the reader and %d spans, want no telemetry", err, len(spans.GetSpans()))
	}
	scraped := httptest.NewRecorder()
	m.Handler().ServeHTTP(scraped, request)
	wantLines(t, scraped.Body.String(), `http_response_status_code="404"`)
}
