package holdfast

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/sim/memnet"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestDeprecatedNodeMethodsAreHarmless(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		counters := sharding.NewType[int]("counter")
		add := sharding.Handle(counters, "add", func(n *int, by int) (int, error) { *n += by; return *n, nil })
		cfg := alone()
		cfg.Entities = []sharding.Entity{counters}
		n := mustStart(l.On(t.Context()), t, cfg)
		ask := func(want int) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if got, err := add.Ask(ctx, n, "a", 1); err != nil || got != want {
				t.Fatalf("got %d, %v, want %d", got, err, want)
			}
		}
		ask(1)
		n.TableReset(sharding.TableView{Generation: 99})
		n.TableChanged(sharding.TableDelta{})
		if failed := n.FailWaiting() + n.FailUnowned(); failed != 0 {
			t.Errorf("got %d calls refused, want none", failed)
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := n.Run(ctx); err != nil {
			t.Error(err)
		}
		ask(2)
	})
}
