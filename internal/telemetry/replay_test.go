package telemetry

import (
	"context"
	"slices"
	"testing"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/holdfast-go/holdfast/sharding"
)

// newReplay returns a replay and what its instrument has.
func newReplay(tb testing.TB) (*replay, func() []uint64) {
	tb.Helper()
	reader := sdk.NewManualReader()
	h, err := sdk.NewMeterProvider(sdk.WithReader(reader), sdk.WithView(asksView())).Meter(scope).Float64Histogram(askDuration)
	if err != nil {
		tb.Fatal(err)
	}

	return &replay{to: h, done: map[string]*replayed{}}, func() []uint64 {
		var data metricdata.ResourceMetrics
		if err := reader.Collect(tb.Context(), &data); err != nil {
			tb.Fatal(err)
		}
		if len(data.ScopeMetrics) == 0 {
			return nil
		}
		h, ok := data.ScopeMetrics[0].Metrics[0].Data.(metricdata.Histogram[float64])
		if !ok {
			tb.Fatalf("got %+v, want a histogram", data)
		}
		return h.DataPoints[0].BucketCounts
	}
}

func asked(n uint64) map[string]sharding.TypeStats {
	s := sharding.TypeStats{}
	s.Asks.Latency = make([]uint64, len(sharding.LatencyBounds())+1)
	s.Asks.Latency[3] = n
	s.Asks.Sum = time.Duration(n) * 300 * time.Microsecond
	return map[string]sharding.TypeStats{"account": s}
}

func TestReplayResumesAfterTimeout(t *testing.T) {
	r, has := newReplay(t)
	late, cancel := context.WithCancel(t.Context())
	cancel()
	stats := func() map[string]sharding.TypeStats { return asked(5000) }
	r.run(late, stats)
	if has() != nil {
		t.Errorf("got %v after the deadline, want nothing", has())
	}
	r.run(t.Context(), stats)
	r.run(t.Context(), stats)
	if got, want := has(), stats()["account"].Asks.Latency; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// BenchmarkAskForAReader is what an ask costs besides, when there is a Reader.
func BenchmarkAskForAReader(b *testing.B) {
	r, _ := newReplay(b)
	n := uint64(0)
	for b.Loop() {
		n += 1000
		r.run(b.Context(), func() map[string]sharding.TypeStats { return asked(n) })
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(n), "ns/ask")
}
