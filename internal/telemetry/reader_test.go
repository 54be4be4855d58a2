package telemetry_test

import (
	"context"
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/holdfast-go/holdfast/internal/telemetry"
	"github.com/holdfast-go/holdfast/sharding"
)

// regions have counted asks of one type.
type regions struct{ sharding.AskStats }

func (r *regions) Stats() map[string]sharding.TypeStats {
	s := r.AskStats
	s.Latency = slices.Clone(s.Latency)
	return map[string]sharding.TypeStats{"account": {Asks: s}}
}

func (*regions) Mailboxes() map[string]sharding.MailboxStats { return nil }

// took counts asks of one duration.
func (r *regions) took(d time.Duration, n int) {
	bounds := sharding.LatencyBounds()
	if r.Latency == nil {
		r.Latency = make([]uint64, len(bounds)+1)
	}
	i, _ := slices.BinarySearch(bounds, d)
	r.Latency[i] += uint64(n)
	r.Succeeded += uint64(n)
	r.Sum += time.Duration(n) * d
}

// read returns what a Reader and what /metrics has.
func read(t *testing.T, m *telemetry.Metrics, r sdk.Reader) (pushed map[string]metricdata.Aggregation, scraped string) {
	t.Helper()
	var data metricdata.ResourceMetrics
	if err := r.Collect(t.Context(), &data); err != nil {
		t.Fatal(err)
	}
	pushed = map[string]metricdata.Aggregation{}
	for _, s := range data.ScopeMetrics {
		for _, x := range s.Metrics {
			pushed[x.Name] = x.Data
		}
	}
	rec := httptest.NewRecorder()
	m.Handler().ServeHTTP(rec, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", http.NoBody))
	return pushed, rec.Body.String()
}

// withReader makes metrics of a node that has answered asks.
func withReader(t *testing.T, r sdk.Reader, asks *regions) *telemetry.Metrics {
	t.Helper()
	m, err := telemetry.NewMetrics(telemetry.MetricsConfig{Cluster: "bank", Node: "a", Reader: r})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Shutdown(context.Background()) })
	m.Types("account")
	m.Watch(telemetry.Sources{Regions: asks})
	return m
}

// families are the names and types at /metrics.
func families(text string) []string {
	return regexp.MustCompile(`(?m)^# TYPE .*$`).FindAllString(text, -1)
}

func TestReaderGetsAllScrapedMetrics(t *testing.T) {
	asks := &regions{}
	asks.took(time.Millisecond, 3)
	reader := sdk.NewManualReader()
	pushed, scraped := read(t, withReader(t, reader, asks), reader)
	catalog := map[string]string{}
	for _, d := range telemetry.Catalog() {
		catalog[d.Prometheus()] = d.Name
	}

	names := families(scraped)
	for _, line := range names {
		name := strings.Fields(line)[2]
		if own := catalog[name]; own != "" {
			name = own
		}
		if pushed[name] == nil && name != "target_info" { // which is the resource
			t.Errorf("%s is at /metrics and not in what the Reader gets", name)
		}
	}

	without := withReader(t, nil, asks)
	rec := httptest.NewRecorder()
	without.Handler().ServeHTTP(rec, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", http.NoBody))
	if want := families(rec.Body.String()); !slices.Equal(names, want) || len(want) < 40 {
		t.Errorf("with a Reader /metrics has\n%s\nwant as without\n%s", strings.Join(names, "\n"), strings.Join(want, "\n"))
	}
}

func TestReaderGetsDurationsOfAsks(t *testing.T) {
	asks := &regions{}
	reader := sdk.NewManualReader()
	m := withReader(t, reader, asks)
	for _, more := range []struct {
		took time.Duration
		n    int
	}{{30 * time.Microsecond, 1000}, {2 * time.Millisecond, 70}, {0, 5}, {time.Minute, 2}, {10 * time.Second, 1}, {time.Hour, 0}} {
		asks.took(more.took, more.n)
		pushed, scraped := read(t, m, reader)
		h, ok := pushed["holdfast.ask.duration"].(metricdata.Histogram[float64])
		if !ok || len(h.DataPoints) != 1 {
			t.Fatalf("got %+v, want a histogram of one type", pushed["holdfast.ask.duration"])
		}

		p := h.DataPoints[0]
		if !slices.Equal(p.BucketCounts, asks.Latency) || p.Count != asks.Timed() || len(p.Bounds) != len(asks.Latency)-1 {
			t.Errorf("got %d asks in %v, want %d in %v", p.Count, p.BucketCounts, asks.Timed(), asks.Latency)
		}
		if want := asks.Sum.Seconds(); math.Abs(p.Sum-want) > want*1e-3 {
			t.Errorf("the asks took %v s, want %v", p.Sum, want)
		}
		if _, known := p.Max.Value(); known {
			t.Error("got a longest ask, which nobody has measured")
		}
		wantLines(t, scraped, `holdfast_ask_duration_seconds_bucket{holdfast_entity_type="account",le="5e-05"} 100`)
	}
}

func TestProgramAddsCustomMetrics(t *testing.T) {
	reader := sdk.NewManualReader()
	m := withReader(t, reader, &regions{})
	deposits, err := m.MeterProvider().Meter("example.com/bank").Int64Counter("bank.deposits")
	if err != nil {
		t.Fatal(err)
	}
	deposits.Add(t.Context(), 7)
	pushed, scraped := read(t, m, reader)
	if sum, ok := pushed["bank.deposits"].(metricdata.Sum[int64]); !ok || sum.DataPoints[0].Value != 7 {
		t.Errorf("the Reader got %+v, want 7 deposits", pushed["bank.deposits"])
	}
	wantLines(t, scraped, "bank_deposits_total 7\n")
}

func TestReaderCannotBeShared(t *testing.T) {
	reader := sdk.NewManualReader()
	withReader(t, reader, &regions{})
	if _, err := telemetry.NewMetrics(telemetry.MetricsConfig{Cluster: "bank", Node: "b", Reader: reader}); !errors.Is(err, telemetry.ErrReaderInUse) {
		t.Errorf("got %v for a Reader that another node has, want %v", err, telemetry.ErrReaderInUse)
	}
}
