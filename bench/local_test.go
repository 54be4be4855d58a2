package bench

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	proto "github.com/asynkron/protoactor-go/actor"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
)

// callers is how many goroutines ask at once in the parallel comparison, each
// another entity.
const callers = 64

// localAsk compares calls to entities on this node with protoactor's. The sides are protoactor, the default codec
// without and with a deadline for each call, and a custom codec without and with one.
func localAsk(tb testing.TB, p turns.Pace, callers int) turns.Outcome {
	tb.Helper()
	ctx := within(tb)
	e := newEchoes()
	n := single(tb, nil, e.json.typ, e.bytes.typ)
	ids := make([]string, callers)
	for i := range ids {
		ids[i] = fmt.Sprintf("tenant-a/%d", i)
	}

	bare := proto.NewActorSystem(proto.WithLoggerFactory(func(*proto.ActorSystem) *slog.Logger { return slog.New(slog.DiscardHandler) }))
	tb.Cleanup(bare.Shutdown)
	pids := make([]*proto.PID, callers)
	for i := range pids {
		calls := 0
		pids[i] = bare.Root.Spawn(proto.PropsFromFunc(func(c proto.Context) {
			if b, ok := c.Message().([]byte); ok {
				calls++
				c.Respond(b)
			}
		}))
	}

	content := []byte(strings.Repeat("x", size))
	return turns.Compare(tb, p,
		turns.Side{Name: "protoactor RequestFuture", Run: func(d time.Duration) float64 {
			return turns.Callers(tb, callers, d, func(caller, _ int) error {
				_, err := bare.Root.RequestFuture(pids[caller], content, 10*time.Second).Result()
				return err
			})
		}},
		e.json.localSide(ctx, tb, n, ids, false), e.json.localSide(ctx, tb, n, ids, true),
		e.bytes.localSide(ctx, tb, n, ids, false), e.bytes.localSide(ctx, tb, n, ids, true),
	)
}

// localSide has one caller for each ID. With deadlines, each call has its own.
func (e *echo[T]) localSide(ctx context.Context, tb testing.TB, n *holdfast.Node, ids []string, deadlines bool) turns.Side {
	tb.Helper()
	content, own := e.wrap(strings.Repeat("x", size)), ownContexts(ctx, tb, len(ids))
	name := e.typ.Definition().Name
	if deadlines {
		name += "-deadline"
	}

	return turns.Side{Name: name, Run: func(d time.Duration) float64 { //nolint:contextcheck // each caller has its own
		return turns.Callers(tb, len(ids), d, func(caller, _ int) error {
			ctx := own[caller]
			if deadlines {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, 10*time.Second)
				defer cancel()
			}
			_, err := e.echo.Ask(ctx, n, ids[caller], content)
			return err
		})
	}}
}

// BenchmarkLocalAsk reports rates relative to protoactor's. The target is at least a third.
func BenchmarkLocalAsk(b *testing.B) {
	for _, bb := range []struct {
		name    string
		callers int
	}{{"sequential", 1}, {fmt.Sprintf("parallel-%d", callers), callers}} {
		b.Run(bb.name, func(b *testing.B) {
			for b.Loop() {
				o := localAsk(b, fullPace(), bb.callers)
				b.ReportMetric(o.Rate[0], "protoactor-asks/s")
				b.ReportMetric(o.Rate[1], "asks/s")
				for i, name := range []string{"default", "default-deadline", "custom-codec", "custom-codec-deadline"} {
					b.ReportMetric(o.Ratio[i+1], name)
					b.Logf("%s relative to protoactor: %.2f (%.2f–%.2f)", name, o.Ratio[i+1], o.Least[i+1], o.Most[i+1])
				}
			}
			quiet(b)
		})
	}
}
