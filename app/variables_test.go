package app

import (
	"log/slog"
	"strings"
	"testing"
)

func TestMalformedValuesAreRejected(t *testing.T) {
	for _, tt := range []struct{ variable, value, role, wantErr, wantLog string }{
		{"HOLDFAST_ZONE", "rack#1", "batch", "", ""},
		{"HOLDFAST_ZONE", "a # primary", "batch", "HOLDFAST_ZONE", ""},
		{"HOLDFAST_CLUSTER", "bank # production", "batch", "", "HOLDFAST_CLUSTER"},
		{"HOLDFAST_ZONE", "a", "api worker", "api worker", ""},
	} {
		var log strings.Builder
		env := map[string]string{tt.variable: tt.value}
		err := checkValues(t.Context(), slog.New(slog.NewTextHandler(&log, nil)), func(name string) string { return env[name] }, []string{tt.role})

		if (err == nil) != (tt.wantErr == "") || (err != nil && !strings.Contains(err.Error(), tt.wantErr)) {
			t.Errorf("%+v: got the error %v", tt, err)
		}
		if (log.Len() == 0) != (tt.wantLog == "") || !strings.Contains(log.String(), tt.wantLog) {
			t.Errorf("%+v: got the log %q", tt, &log)
		}
	}
}

func TestDaysInFlags(t *testing.T) {
	got, err := normalizeArgs(settingsOf(&nodeFlags{}), strings.Fields("--patience 7d --drain-idle=1d --cluster 7d"))
	if want := "--patience 168h0m0s --drain-idle=24h0m0s --cluster 7d"; err != nil || strings.Join(got, " ") != want {
		t.Errorf("got %q, %v, want %s", got, err, want)
	}
}
