// Package otelenv implements the parts of OpenTelemetry's environment variables that its Go libraries leave to the
// program. The libraries read all other variables themselves.
package otelenv

import (
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/resource"
)

// Signal is a kind of telemetry, as it is spelled in the names of variables.
type Signal string

// The signals that a node exports.
const (
	Traces  Signal = "TRACES"
	Metrics Signal = "METRICS"
)

// Get returns the value of a variable. As in the libraries, a blank value counts as unset.
func Get(name string) string { return strings.TrimSpace(os.Getenv(name)) }

// Exporters returns the lowercase names in OTEL_TRACES_EXPORTER or OTEL_METRICS_EXPORTER.
func (s Signal) Exporters() []string {
	return strings.Fields(strings.ToLower(strings.ReplaceAll(Get("OTEL_"+string(s)+"_EXPORTER"), ",", " ")))
}

// IsDisabled reports whether the environment forbids the export of the signal.
func (s Signal) IsDisabled() bool {
	return strings.EqualFold(Get("OTEL_SDK_DISABLED"), "true") || slices.Contains(s.Exporters(), "none")
}

// setting returns the variable that determines a setting of the OTLP exporter. The signal's own variable takes precedence.
func (s Signal) setting(suffix string) (name, value string) {
	name = "OTEL_EXPORTER_OTLP_" + string(s) + "_" + suffix
	if Get(name) == "" {
		name = "OTEL_EXPORTER_OTLP_" + suffix
	}
	return name, Get(name)
}

// CheckOTLP returns an error if the exporter for OTLP over HTTP cannot reach the configured destination. The exporter
// itself would continue with its defaults.
func (s Signal) CheckOTLP() error {
	if name, protocol := s.setting("PROTOCOL"); !slices.Contains([]string{"", "http/protobuf", "http/json"}, strings.ToLower(protocol)) {
		return fmt.Errorf("%s must be http/protobuf or http/json; got %q", name, protocol)
	}

	name, endpoint := s.setting("ENDPOINT")
	if u, err := url.Parse(endpoint); endpoint != "" && (err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https")) {
		return fmt.Errorf("%s must be a URL such as http://localhost:4318, without quotes", name) // the value may have a password
	}
	return nil
}

// UsesDefaultEndpoint reports whether the exporter must connect to http://localhost:4318. The specification has that
// default, but the Go exporters use HTTPS.
func (s Signal) UsesDefaultEndpoint() bool {
	return !slices.ContainsFunc([]string{"ENDPOINT", "INSECURE", "CERTIFICATE", "CLIENT_CERTIFICATE"}, func(suffix string) bool {
		_, value := s.setting(suffix)
		return value != ""
	})
}

// Node identifies the source of traces and metrics.
type Node struct{ Service, ID, Zone, Version string }

// Resource describes the node. OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES take precedence over its fields.
func (n Node) Resource() *resource.Resource {
	attrs := slices.DeleteFunc([]attribute.KeyValue{
		attribute.String("service.name", n.Service), attribute.String("service.instance.id", n.ID),
		attribute.String("cloud.availability_zone", n.Zone), attribute.String("service.version", n.Version),
	}, func(a attribute.KeyValue) bool { return a.Value.AsString() == "" })
	return resource.NewSchemaless(append(attrs, resource.Environment().Attributes()...)...) // the last value of a key is used
}
