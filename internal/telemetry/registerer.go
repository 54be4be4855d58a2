package telemetry

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// Registerer is Prometheus's interface for adding metrics to a registry, such as
// prometheus.DefaultRegisterer.
type Registerer = prometheus.Registerer

// ErrRegistererInUse is returned for a Registerer that already has the metrics of a running node.
var ErrRegistererInUse = errors.New("the Registerer already has the metrics of another node: add a label for each node with prometheus.WrapRegistererWith")

// register adds the node's metrics to the program's registry, and returns a function that removes them.
//
// The metrics are not known in advance, so their collector is unchecked, and a registry can neither
// detect a duplicate of it nor unregister it. A separate, checked collector detects duplicates.
func (m *Metrics) register(r Registerer) (unregister func(), err error) {
	guard := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "holdfast_registered", Help: "Reserves the registry for one node; has no samples."}, nil)
	if err := r.Register(guard); err != nil {
		if _, ok := errors.AsType[prometheus.AlreadyRegisteredError](err); ok {
			return nil, ErrRegistererInUse
		}
		return nil, fmt.Errorf("observe: register metrics: %w", err)
	}

	f := &forwarder{}
	f.from.Store(m)
	if err := r.Register(f); err != nil {
		r.Unregister(guard)
		return nil, fmt.Errorf("observe: register metrics: %w", err)
	}

	return func() {
		if f.from.Swap(nil) != nil {
			r.Unregister(guard)
		}
	}, nil
}

// forwarder collects the metrics of a node until it shuts down. It omits the metrics of the Go runtime
// and the process, which the program's registry usually has already.
type forwarder struct{ from atomic.Pointer[Metrics] }

// Describe implements prometheus.Collector.
func (*forwarder) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (f *forwarder) Collect(out chan<- prometheus.Metric) {
	m := f.from.Load()
	if m == nil {
		return
	}
	families, err := m.gather()
	if err != nil {
		out <- prometheus.NewInvalidMetric(prometheus.NewInvalidDesc(err), err)
	}
	for _, family := range families {
		desc := prometheus.NewDesc(family.GetName(), family.GetHelp(), nil, nil)
		for _, sample := range family.GetMetric() {
			out <- gathered{desc, sample}
		}
	}
}

// gathered is a sample from another registry.
type gathered struct {
	desc   *prometheus.Desc
	sample *dto.Metric
}

// Desc implements prometheus.Metric.
func (g gathered) Desc() *prometheus.Desc { return g.desc }

// Write implements prometheus.Metric.
func (g gathered) Write(out *dto.Metric) error {
	s := g.sample
	out.Label, out.TimestampMs = s.GetLabel(), s.TimestampMs
	out.Counter, out.Gauge, out.Histogram, out.Summary, out.Untyped = s.GetCounter(), s.GetGauge(), s.GetHistogram(), s.GetSummary(), s.GetUntyped()
	return nil
}
