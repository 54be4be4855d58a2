package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/observe"
)

// What can be seen of the nodes of a side.
const (
	seenNothing = "off"
	seenMetrics = "metrics"
	seenTraces  = "metrics and 1 % traces"
)

// sampledEvery is the share of asks that are traced.
const sampledEvery = 100

// observation makes the settings of a node; stop ends what they need. "" is the
// default.
func observation(name string) (seen holdfast.Observe, stop func(), err error) {
	stop = func() {}
	switch name {
	case seenNothing:
		seen.NoMetrics = true
	case seenTraces:
		// In batches, as programs export; what is exported is thrown away here.
		provider := sdk.NewTracerProvider(sdk.WithBatcher(nowhere{}))
		seen.Tracing, err = observe.NewTracing(provider)
		stop = func() { _ = provider.Shutdown(context.Background()) }
	case seenMetrics, "":
	default:
		err = fmt.Errorf("observation %q is not known", name)
	}
	return seen, stop, err
}

// nowhere takes spans and drops them.
type nowhere struct{}

// ExportSpans implements sdk.SpanExporter.
func (nowhere) ExportSpans(context.Context, []sdk.ReadOnlySpan) error { return nil }

// Shutdown implements sdk.SpanExporter.
func (nowhere) Shutdown(context.Context) error { return nil }

// parent is the ctx of a request whose front door has decided about sampling.
func parent(ctx context.Context, n int, sampled bool) context.Context {
	flags := trace.TraceFlags(0)
	if sampled {
		flags = trace.FlagsSampled
	}
	var id trace.TraceID
	copy(id[:], fmt.Sprintf("%016d", n+1))
	return trace.ContextWithSpanContext(ctx, trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: id, SpanID: trace.SpanID{1}, TraceFlags: flags, Remote: true,
	}))
}

// observedAsk compares asks of nodes of which nothing can be seen, metrics, and
// metrics with traces. All sides trace their callers the same way; only the nodes
// differ. remote asks entities of another process.
func observedAsk(tb testing.TB, p turns.Pace, callers int, remote bool) turns.Outcome {
	tb.Helper()
	ctx := within(tb)
	content := []byte(strings.Repeat("x", size))
	var sides []turns.Side
	pids := []int{os.Getpid()}
	for _, name := range []string{seenNothing, seenMetrics, seenTraces} {
		e := newEchoes()
		n, ids, pid := observedPair(tb, e, name, callers, remote)
		if pid != 0 {
			pids = append(pids, pid)
		}

		own := make([][2]context.Context, callers)
		for i := range own {
			request, cancel := context.WithCancel(ctx)
			tb.Cleanup(cancel)
			own[i] = [2]context.Context{parent(request, i, false), parent(request, i, true)}
		}

		sides = append(sides, turns.Side{Name: name, Run: func(d time.Duration) float64 {
			return turns.Callers(tb, callers, d, func(caller, i int) error {
				request := own[caller][0]
				if (caller+i)%sampledEvery == 0 {
					request = own[caller][1]
				}
				got, err := e.bytes.echo.Ask(request, n, ids[(caller+i*callers)%len(ids)], content)
				if err == nil && len(got) != size {
					err = errors.New("got another reply than what was sent")
				}
				return err
			})
		}})
	}
	p.CPU = turns.Processor(0, pids...)
	return turns.Compare(tb, p, sides...)
}

// observedPair starts one node here and, when remote, one in another process, and
// returns the ids of entities to ask.
func observedPair(tb testing.TB, e echoes, name string, callers int, remote bool) (n *holdfast.Node, ids []string, pid int) {
	tb.Helper()
	seen, stop, err := observation(name)
	if err != nil {
		tb.Fatal(err)
	}

	count := 1
	if remote {
		count = 2
	}
	ports, targets := freePorts(tb, count)
	var other func() *process
	if remote {
		other = spawn(tb, child{Targets: targets, Port: ports[1], Observe: name})
	}

	n, err = startObserved(within(tb), seen, targets, ports[0], nil, e.entities()...)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := n.Shutdown(context.Background()); err != nil {
			tb.Errorf("shutdown: %v", err)
		}
		stop()
	})
	if remote {
		pid = other().cmd.Process.Pid
		return n, e.bytes.elsewhere(within(tb), tb, n, distinct), pid
	}

	for i := range callers {
		ids = append(ids, fmt.Sprintf("tenant-a/%d", i))
	}
	return n, ids, 0
}

// BenchmarkObservedAsk: with metrics at least 0.95 of without, with 1 % traces at
// least 0.9, is the target.
func BenchmarkObservedAsk(b *testing.B) {
	for _, bb := range []struct {
		name    string
		callers int
		remote  bool
	}{{"remote", flight, true}, {"local", callers, false}} {
		b.Run(bb.name, func(b *testing.B) {
			for b.Loop() {
				o := observedAsk(b, fullPace(), bb.callers, bb.remote)
				b.ReportMetric(o.Rate[0], "asks/s-off")
				b.ReportMetric(o.Ratio[1], "metrics")
				b.ReportMetric(o.Ratio[2], "traces")
				b.ReportMetric(o.Cost[1]/o.Cost[0], "metrics-cpu")
				b.ReportMetric(o.Cost[2]/o.Cost[0], "traces-cpu")
			}
			quiet(b)
		})
	}
}
