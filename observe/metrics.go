package observe

import "github.com/holdfast-go/holdfast/internal/telemetry"

type (
	// MeterProvider is OpenTelemetry's interface for creating instruments.
	MeterProvider = telemetry.MeterProvider
	// Reader is the OpenTelemetry SDK's interface for collecting metrics, for example to push them.
	Reader = telemetry.Reader
	// Registerer is Prometheus's interface for adding metrics to a registry, such as prometheus.DefaultRegisterer.
	Registerer = telemetry.Registerer
)

var (
	// ErrReaderInUse is returned for a Reader that belongs to another node or MeterProvider.
	ErrReaderInUse = telemetry.ErrReaderInUse
	// ErrRegistererInUse is returned for a Registerer that already has the metrics of a running node.
	ErrRegistererInUse = telemetry.ErrRegistererInUse
)

// Metric describes one metric by its fields Name, Kind, Unit, Help and Attributes.
// Its method Prometheus returns its name in /metrics.
type Metric = telemetry.Metric

// Catalog returns all metrics of a node.
func Catalog() []Metric { return telemetry.Catalog() }
