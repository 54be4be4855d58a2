package telemetry_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"go.opentelemetry.io/otel/codes"

	"github.com/holdfast-go/holdfast/internal/telemetry"
)

func TestPanicIsRecordedAsFailure(t *testing.T) {
	for _, c := range []struct {
		name           string
		writes, leaves bool
		status, failed int
	}{
		{"before the response", false, false, 500, 1},
		{"during the response", true, false, 500, 1},
		{"after the client has left", true, true, 200, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, _, spans := tracing(t)
			m, read := metrics(t)
			ctx, leave := context.WithCancel(t.Context())
			defer leave()
			defer func() {
				if recover() == nil {
					t.Error("the panic has not reached the server")
				}
				wantLines(t, read(), fmt.Sprintf(`http_response_status_code="%d"`, c.status))
				_, failed := m.Answers()
				if code := spans.GetSpans()[0].Status.Code; failed != c.failed || (code == codes.Error) != (c.failed > 0) {
					t.Errorf("got %d failures and a span with status %v, want %d failures", failed, code, c.failed)
				}
			}()

			telemetry.HTTP(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if c.writes {
					w.WriteHeader(http.StatusOK)
				}
				if c.leaves {
					leave()
				}
				panic(http.ErrAbortHandler)
			}), m, tr).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/", http.NoBody))
		})
	}
}
