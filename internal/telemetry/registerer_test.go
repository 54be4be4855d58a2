package telemetry_test

import (
	"errors"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	sdk "go.opentelemetry.io/otel/sdk/metric"

	"github.com/holdfast-go/holdfast/internal/telemetry"
)

// samples returns the number of samples of each metric.
func samples(t *testing.T, r *prometheus.Registry) map[string]int {
	t.Helper()
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]int{}
	for _, f := range families {
		out[f.GetName()] = len(f.GetMetric())
	}
	return out
}

func registered(t *testing.T, c telemetry.MetricsConfig) *telemetry.Metrics {
	t.Helper()
	m, err := telemetry.NewMetrics(c)
	if err != nil {
		t.Fatal(err)
	}
	h, err := m.MeterProvider().Meter("test").Float64Histogram("order.size")
	if err != nil {
		t.Fatal(err)
	}
	h.Record(t.Context(), 1)
	return m
}

// The program's registry keeps working with its own runtime metrics, and across restarts of the node.
func TestRegisterer(t *testing.T) {
	r := prometheus.NewPedanticRegistry()
	r.MustRegister(collectors.NewGoCollector())
	for _, reader := range []telemetry.Reader{nil, sdk.NewManualReader()} {
		m := registered(t, telemetry.MetricsConfig{Registerer: r, Reader: reader})
		if got := samples(t, r); got["order_size"] != 1 || got["go_goroutines"] != 1 {
			t.Errorf("got %v, want one sample each of order_size and go_goroutines", got)
		}
		if _, err := telemetry.NewMetrics(telemetry.MetricsConfig{Registerer: r}); !errors.Is(err, telemetry.ErrRegistererInUse) {
			t.Errorf("second node: got %v, want ErrRegistererInUse", err)
		}
		if err := m.Shutdown(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := samples(t, r); got["order_size"] != 0 {
			t.Errorf("got %v after Shutdown, want no metrics of the node", got)
		}
	}
}

func TestRegistererWithLabelPerNode(t *testing.T) {
	r := prometheus.NewRegistry()
	for _, name := range []string{"a", "b"} {
		registered(t, telemetry.MetricsConfig{Registerer: prometheus.WrapRegistererWith(prometheus.Labels{"node": name}, r)})
	}
	if got := samples(t, r)["order_size"]; got != 2 {
		t.Errorf("got %d samples, want 2", got)
	}
}
