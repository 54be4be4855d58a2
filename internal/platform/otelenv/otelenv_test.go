package otelenv_test

import (
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/platform/otelenv"
)

func TestExporterSettings(t *testing.T) {
	for variables, want := range map[string]struct {
		isDefault bool
		problem   string
	}{
		"TIMEOUT=5":                               {true, ""},
		"METRICS_ENDPOINT=nonsense":               {true, ""},
		"ENDPOINT=HTTPS://collector":              {false, ""},
		"TRACES_CERTIFICATE=ca.pem":               {false, ""},
		"PROTOCOL=grpc TRACES_PROTOCOL=http/json": {true, ""},
		"PROTOCOL=grpc":                           {true, "OTLP_PROTOCOL must"},
		"ENDPOINT=127.0.0.1:4318":                 {false, "OTLP_ENDPOINT must"},
		"ENDPOINT=collector:4318":                 {false, "OTLP_ENDPOINT must"},
		`TRACES_ENDPOINT="http://u:secret@host"`:  {false, "TRACES_ENDPOINT must"},
	} {
		t.Run(variables, func(t *testing.T) {
			for variable := range strings.FieldsSeq(variables) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv("OTEL_EXPORTER_OTLP_"+name, value)
			}

			if got := otelenv.Traces.UsesDefaultEndpoint(); got != want.isDefault {
				t.Errorf("default endpoint: got %v, want %v", got, want.isDefault)
			}
			err := otelenv.Traces.CheckOTLP()
			if (err == nil) != (want.problem == "") || (err != nil && (!strings.Contains(err.Error(), want.problem) || strings.Contains(err.Error(), "secret"))) {
				t.Errorf("got %v, want %q", err, want.problem)
			}
		})
	}
}
