package telemetry_test

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"

	"github.com/holdfast-go/holdfast/internal/telemetry"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestBackgroundFailuresAreCounted(t *testing.T) {
	m := withReader(t, nil, &regions{})
	m.Watch(telemetry.Sources{Background: func() map[string][]sharding.BackgroundFailure {
		return map[string][]sharding.BackgroundFailure{"account": {{ID: "1"}, {ID: "2"}}}
	}})
	rec := httptest.NewRecorder()
	m.Handler().ServeHTTP(rec, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", http.NoBody))
	if want := regexp.MustCompile(`(?m)^holdfast_background_failing\{.*"account".*\} 2$`); !want.MatchString(rec.Body.String()) {
		t.Errorf("got no line that matches %s in:\n%s", want, rec.Body)
	}
}
