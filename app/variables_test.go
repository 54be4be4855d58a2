package app

import (
	"log/slog"
	"strings"
	"testing"
)

func TestSuspiciousValuesAreLogged(t *testing.T) {
	var log strings.Builder
	logger := slog.New(slog.NewTextHandler(&log, nil))
	env := map[string]string{"HOLDFAST_CLUSTER": "bank # production", "HOLDFAST_ZONE": "rack#1"}
	warnAboutComments(t.Context(), logger, func(name string) string { return env[name] })
	warnAboutRoles(t.Context(), logger, []string{"api worker", "batch"})
	if got := log.String(); strings.Count(got, "WARN") != 2 || !strings.Contains(got, "HOLDFAST_CLUSTER") || !strings.Contains(got, "api worker") {
		t.Errorf("got %s, want warnings about the cluster and the first role", got)
	}
}

func TestDaysInFlags(t *testing.T) {
	got, err := normalizeArgs(settingsOf(&nodeFlags{}), strings.Fields("--patience 7d --drain-idle=1d --cluster 7d"))
	if want := "--patience 168h0m0s --drain-idle=24h0m0s --cluster 7d"; err != nil || strings.Join(got, " ") != want {
		t.Errorf("got %q, %v, want %s", got, err, want)
	}
}
