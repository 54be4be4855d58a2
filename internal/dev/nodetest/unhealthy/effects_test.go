package unhealthy

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// A quick effect is followed by many slow ones. Each of them starts in time, or is reported.
func TestBacklogOfSlowEffects(t *testing.T) {
	const commands = 60
	for name, tt := range map[string]struct{ state, asks, stops, wantMissed bool }{
		"state":    {state: true},
		"tells":    {},
		"asks":     {asks: true, wantMissed: true},
		"shutdown": {stops: true, wantMissed: true},
	} {
		t.Run(name, func(t *testing.T) {
			var started, logged atomic.Int32
			sensors, report := newSensors(tt.state)
			pause := persistence.QueryResult(sensors, "pause", func(ctx context.Context, _ persistence.Result[int], d time.Duration) (bool, error) {
				return wait.Sleep(ctx, d), nil
			})
			persistence.Effect(sensors, func(ctx context.Context, r persistence.Result[int], _ []int) {
				if r.State > 0 && ctx.Err() == nil {
					started.Add(1)
					wait.Sleep(ctx, 700*time.Millisecond)
				}
			})

			metrics := prometheus.NewRegistry()
			configure := func(node int, cfg *holdfast.Config) {
				countMessages("effect of a stored command", &logged).Configure(node, cfg)
				cfg.Observe = holdfast.Observe{Registerer: metrics}
			}

			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{sensors}, Configure: configure}, func(c *holdfasttest.Cluster) {
				node := c.Node(0)
				if _, err := report.Ask(c.Context(), node, "boiler", 0); err != nil {
					c.Fatal(err)
				}
				if err := pause.Tell(c.Context(), node, "boiler", time.Second); err != nil {
					c.Fatal(err)
				}

				for i := range commands {
					if tt.asks {
						c.Go(func(ctx context.Context) { _, _ = report.Ask(ctx, node, "boiler", 1+i) })
					} else if err := report.Tell(c.Context(), node, "boiler", 1+i); err != nil {
						c.Fatal(err)
					}
				}
				if tt.stops {
					time.Sleep(2 * time.Second)
					_ = node.Shutdown(c.Context())
				}
				time.Sleep(time.Minute)

				missed := commands - started.Load()
				if (missed > 0) != tt.wantMissed || logged.Load() != missed {
					c.Errorf("got %d missed effects and %d warnings, want %+v and a warning for each", missed, logged.Load(), tt)
				}
				if got := readCounter(c, metrics, "holdfast_effects_missed_total"); !tt.stops && got != float64(missed) {
					c.Errorf("got a count of %v, want %d", got, missed)
				}
			})
		})
	}
}

// newSensors returns a type that keeps its latest reading, as a durable state or with events.
func newSensors(state bool) (*persistence.Type[int, int], sharding.Method[int, int]) {
	reply := func(n int) int { return n }
	if state {
		sensors := persistence.NewState[int]("sensor")
		return sensors, persistence.Update(sensors, "report", func(_, n int) (int, error) { return n, nil }, reply)
	}

	sensors := persistence.NewType("sensor", func(_, n int) int { return n })
	return sensors, persistence.Handle(sensors, "report", func(_, n int) ([]int, error) { return []int{n}, nil }, reply)
}

// readCounter returns the first series of a counter, or -1 if there is none.
func readCounter(c *holdfasttest.Cluster, metrics *prometheus.Registry, name string) float64 {
	families, err := metrics.Gather()
	if err != nil {
		c.Fatal(err)
	}

	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	return -1
}
