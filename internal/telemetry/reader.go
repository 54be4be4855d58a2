package telemetry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	dto "github.com/prometheus/client_model/go"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/sdk/instrumentation"
	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/holdfast-go/holdfast/sharding"
)

// Reader is the OpenTelemetry SDK's interface for collecting metrics, for example to push them.
type Reader = sdk.Reader

// ErrReaderInUse is returned for a Reader that belongs to another node or MeterProvider.
var ErrReaderInUse = errors.New("the Reader already has a MeterProvider: create one for each node")

// checkReader returns an error if a Reader already has a provider. The SDK would only log that,
// and the Reader would get nothing.
func checkReader(r Reader) error {
	if err := r.Collect(context.Background(), &metricdata.ResourceMetrics{}); !errors.Is(err, sdk.ErrReaderNotRegistered) {
		return ErrReaderInUse
	}
	return nil
}

// addReaderInstruments adds the instruments that only a Reader needs. /metrics has the histogram of
// [asksProducer] and Prometheus's own collectors, but a Reader only gets instruments.
func (m *Metrics) addReaderInstruments() error {
	families, err := m.process.Gather()
	if err != nil {
		return fmt.Errorf("observe: metrics of the process: %w", err)
	}

	by := map[string]metric.Float64Observable{}
	var all []metric.Observable
	for _, f := range families {
		for _, name := range sampleNames(f) {
			var o metric.Float64Observable
			if f.GetType() == dto.MetricType_COUNTER {
				o, err = m.meter.Float64ObservableCounter(name, metric.WithDescription(f.GetHelp()))
			} else {
				o, err = m.meter.Float64ObservableGauge(name, metric.WithDescription(f.GetHelp()))
			}
			if err != nil {
				return fmt.Errorf("observe: metric %s: %w", name, err)
			}
			by[name] = o
			all = append(all, o)
			m.bridged = append(m.bridged, name)
		}
	}

	d := catalogEntry(askDuration)
	h, err := m.meter.Float64Histogram(d.Name, metric.WithUnit(d.Unit), metric.WithDescription(d.Help))
	if err != nil {
		return fmt.Errorf("observe: metric %s: %w", d.Name, err)
	}

	r := &replay{to: h, done: map[string]*replayed{}}
	_, err = m.meter.RegisterCallback(func(ctx context.Context, o metric.Observer) error {
		if s := m.sources.Load(); s != nil && s.Regions != nil {
			r.run(ctx, s.Regions.Stats)
		}
		families, err := m.process.Gather()
		for _, f := range families {
			observeFamily(f, func(name string, v float64, attrs ...attribute.KeyValue) {
				if at := by[name]; at != nil {
					o.ObserveFloat64(at, v, metric.WithAttributes(attrs...))
				}
			})
		}
		return err
	}, all...)
	if err != nil {
		return fmt.Errorf("observe: %w", err)
	}
	return nil
}

// sampleNames returns the names of a family's samples in Prometheus's text format.
func sampleNames(f *dto.MetricFamily) []string {
	if f.GetType() == dto.MetricType_SUMMARY {
		return []string{f.GetName(), f.GetName() + "_sum", f.GetName() + "_count"}
	}
	return []string{f.GetName()}
}

func observeFamily(f *dto.MetricFamily, out func(name string, v float64, attrs ...attribute.KeyValue)) {
	for _, p := range f.GetMetric() {
		var attrs []attribute.KeyValue
		for _, l := range p.GetLabel() {
			attrs = append(attrs, attribute.String(l.GetName(), l.GetValue()))
		}
		switch f.GetType() {
		case dto.MetricType_COUNTER:
			out(f.GetName(), p.GetCounter().GetValue(), attrs...)
		case dto.MetricType_GAUGE:
			out(f.GetName(), p.GetGauge().GetValue(), attrs...)
		case dto.MetricType_SUMMARY:
			for _, q := range p.GetSummary().GetQuantile() {
				out(f.GetName(), q.GetValue(), append(slices.Clone(attrs), attribute.String("quantile", fmt.Sprint(q.GetQuantile())))...)
			}
			out(f.GetName()+"_sum", p.GetSummary().GetSampleSum(), attrs...)
			out(f.GetName()+"_count", float64(p.GetSummary().GetSampleCount()), attrs...)
		case dto.MetricType_UNTYPED, dto.MetricType_HISTOGRAM, dto.MetricType_GAUGE_HISTOGRAM: // the collectors have none
		}
	}
}

// gather returns the metrics of the node and the program, excluding the duplicates of process
// metrics.
func (m *Metrics) gather() ([]*dto.MetricFamily, error) {
	own, err := m.registry.Gather()
	return slices.DeleteFunc(own, func(f *dto.MetricFamily) bool { return slices.Contains(m.bridged, f.GetName()) }), err
}

// asksView configures the histogram of asks with the regions' buckets. It omits the minimum and
// maximum, which are unknown.
func asksView() sdk.View {
	return sdk.NewView(sdk.Instrument{Name: askDuration, Scope: instrumentation.Scope{Name: scope}},
		sdk.Stream{Aggregation: sdk.AggregationExplicitBucketHistogram{Boundaries: latencyBounds(), NoMinMax: true}})
}

// replayTime is the time limit of a replay. The next one continues where it stopped.
const replayTime = 5 * time.Second

// replay copies the regions' histogram of asks into an instrument on each collection. The SDK has
// no other way to pass a histogram to a Reader, and recording each ask as it completes would slow
// down the caller.
type replay struct {
	to metric.Float64Histogram

	mu   sync.Mutex
	done map[string]*replayed // by entity type
}

// replayed holds the totals recorded so far for an entity type.
type replayed struct {
	counts []uint64
	sum    float64
	typ    []metric.RecordOption
}

func (r *replay) run(ctx context.Context, stats func() map[string]sharding.TypeStats) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, replayTime)
	defer cancel()
	for typ, s := range stats() { // read under the lock: counts must not go back
		if len(s.Asks.Latency) == 0 {
			continue // the regions do not measure
		}
		done := r.done[typ]
		if done == nil {
			done = &replayed{
				counts: make([]uint64, len(s.Asks.Latency)),
				typ:    []metric.RecordOption{metric.WithAttributeSet(attribute.NewSet(attribute.String(attrType, typ)))},
			}
			r.done[typ] = done
		}

		for i, v := range done.values(s.Asks) {
			for ; done.counts[i] < s.Asks.Latency[i]; done.counts[i]++ {
				if done.counts[i]%1024 == 0 && ctx.Err() != nil {
					return
				}
				r.to.Record(ctx, v, done.typ...)
				done.sum += v
			}
		}
	}
}

// values returns one value per bucket, chosen so that the asks that are not yet recorded add up to
// the correct sum.
func (d *replayed) values(asks sharding.AskStats) []float64 {
	bounds := latencyBounds()
	values := append([]float64{0}, bounds...) // the lower bounds
	left, room, slow := asks.Sum.Seconds()-d.sum, 0.0, 0.0
	for i, low := range values {
		n := float64(asks.Latency[i] - d.counts[i])
		left -= n * low
		if i < len(bounds) {
			room += n * (bounds[i] - low)
		} else {
			slow = n
		}
	}

	// Each value is at the same relative position in its bucket, and above the lower bound, which
	// belongs to the bucket below.
	const least = 1e-6
	height := 1.0
	if slow > 0 {
		height = 0.5 // the last bucket has no upper bound, so it gets the rest of the sum
	}
	if room > 0 {
		height = max(min(height, left/room), least)
	}

	for i, b := range bounds {
		values[i] += height * (b - values[i])
	}
	if slow > 0 {
		values[len(bounds)] += max((left-height*room)/slow, least)
	}
	return values
}
