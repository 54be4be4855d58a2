package holdfast

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/observe"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// collector keeps the values of the last metrics that were pushed to it.
type collector struct {
	metric.Exporter

	mu     sync.Mutex
	values map[string]float64 // all attributes together
	node   string
}

func (*collector) Temporality(k metric.InstrumentKind) metricdata.Temporality {
	return metric.DefaultTemporalitySelector(k)
}

func (*collector) Aggregation(k metric.InstrumentKind) metric.Aggregation {
	return metric.DefaultAggregationSelector(k)
}

func (c *collector) Export(_ context.Context, m *metricdata.ResourceMetrics) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.values = map[string]float64{}
	id, _ := m.Resource.Set().Value(attribute.Key("service.instance.id"))
	c.node = id.AsString()
	for _, s := range m.ScopeMetrics {
		for _, x := range s.Metrics {
			switch d := x.Data.(type) {
			case metricdata.Gauge[float64]:
				for _, p := range d.DataPoints {
					c.values[x.Name] += p.Value
				}
			case metricdata.Sum[float64]:
				for _, p := range d.DataPoints {
					c.values[x.Name] += p.Value
				}
			case metricdata.Sum[int64]:
				for _, p := range d.DataPoints {
					c.values[x.Name] += float64(p.Value)
				}
			case metricdata.Histogram[float64]:
				for _, p := range d.DataPoints {
					c.values[x.Name] += float64(p.Count)
				}
			}
		}
	}
	return nil
}

func (*collector) ForceFlush(context.Context) error { return nil }
func (*collector) Shutdown(context.Context) error   { return nil }

func TestShutdownPushesFinalMetrics(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		c := &collector{}
		cfg := alone()
		purses, pay := newPurses()
		cfg.Entities, cfg.Journal = []sharding.Entity{purses}, memory.New()
		cfg.Observe.Reader = metric.NewPeriodicReader(c, metric.WithInterval(time.Hour))
		cfg.HTTP = &HTTP{Addr: "127.0.0.1:0", Handler: func(n *Node) http.Handler {
			visits, err := n.MeterProvider().Meter("example.com/bank").Int64Counter("bank.visits")
			if err != nil {
				t.Error(err)
			}
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				visits.Add(r.Context(), 1)
				_, _ = io.WriteString(w, "welcome")
			})
		}}
		n := mustStart(l.On(t.Context()), t, cfg)
		for range 3 {
			if _, err := pay.Ask(t.Context(), n, "p", 1); err != nil {
				t.Fatal(err)
			}
		}

		fetch(t, l.Client(), http.MethodGet, "http://"+n.APIAddr())
		if err := n.Shutdown(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.node != string(n.Self().ID) {
			t.Errorf("the metrics are those of %q, want of %s", c.node, n.Self().ID)
		}

		for name, want := range map[string]float64{
			"holdfast.asks": 3, "holdfast.ask.duration": 3, "http.server.request.duration": 1, "bank.visits": 1,
			"holdfast.draining": 1, "holdfast.ready": 0, "holdfast.leader": 0,
		} {
			if got, ok := c.values[name]; !ok || got != want {
				t.Errorf("%s: got %v, %v, want %v", name, got, ok, want)
			}
		}
	})
}

// deaf is a collector that does not answer.
type deaf struct{ collector }

func (*deaf) Export(ctx context.Context, _ *metricdata.ResourceMetrics) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestShutdownWithUnavailableMetricsCollector(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		cfg := alone()
		cfg.Observe.Reader = metric.NewPeriodicReader(&deaf{})
		n := mustStart(l.On(t.Context()), t, cfg)
		began := time.Now()
		if err := n.Shutdown(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 2*metricsGrace {
			t.Errorf("the node took %v to stop, want about %v", took, metricsGrace)
		}
	})
}

func TestFailedStartShutsDownReader(t *testing.T) {
	t.Parallel()
	cfg := alone()
	purses, _ := newPurses()
	cfg.Entities = []sharding.Entity{purses} // without a journal
	reader := metric.NewManualReader()
	cfg.Observe.Reader = reader
	if _, err := Start(t.Context(), cfg); !errors.Is(err, ErrNoJournal) {
		t.Fatalf("got %v, want %v", err, ErrNoJournal)
	}
	if err := reader.Collect(t.Context(), &metricdata.ResourceMetrics{}); !errors.Is(err, metric.ErrReaderShutdown) {
		t.Errorf("got %v, want %v", err, metric.ErrReaderShutdown)
	}

	cfg.Journal = memory.New()
	if _, err := Start(t.Context(), cfg); !errors.Is(err, observe.ErrReaderInUse) {
		t.Errorf("with the same Reader: got %v, want %v", err, observe.ErrReaderInUse)
	}
	cfg.Observe.NoMetrics = true
	if err := cfg.Validate(); err == nil {
		t.Error("got no error for a Reader without metrics")
	}
}
