package bench

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sharding"
)

// stock is a state that Apply may change in place, so that effects get copies.
type stock struct{ Parts map[string]int }

func (s stock) apply(part string) stock {
	if s.Parts == nil {
		s.Parts = map[string]int{}
	}
	s.Parts[part]++
	return s
}

// untold is a type whose node is not asked who follows its entities.
type untold struct {
	*persistence.Type[int, int]
}

func (u untold) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	o.Followers = nil
	return u.Type.BindStore(store, o)
}

// busyEntity measures the commands that one entity takes from 64 callers.
func busyEntity(tb testing.TB, p turns.Pace) turns.Outcome {
	tb.Helper()
	ctx := context.Background()
	store, err := sqlite.Open(ctx, sqlite.Config{Path: filepath.Join(tb.TempDir(), "busy.db")})
	if err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() { _ = store.Close() })
	counter := func(name string) (*persistence.Type[int, int], sharding.Method[int, int]) {
		t := persistence.NewType(name, func(n, by int) int { return n + by })
		return t, persistence.Handle(t, "add", func(_, by int) ([]int, error) { return []int{by}, nil }, func(n int) int { return n })
	}
	alone, addAlone := counter("untold")
	plain, addPlain := counter("plain")
	followed, addFollowed := counter("followed")
	effects, addEffects := counter("effects")
	persistence.Effect(effects, func(context.Context, persistence.Result[int], []int) {})
	stocks := persistence.NewType("stocks", stock.apply)
	add := persistence.Handle(stocks, "add", func(stock, int) ([]string, error) { return []string{"part"}, nil }, func(s stock) int { return len(s.Parts) })
	persistence.Effect(stocks, func(context.Context, persistence.Result[stock], []string) {})
	node := single(tb, store, untold{alone}, plain, followed, effects, stocks)
	follower, err := node.Follow("followed", "a", pubsub.Options{})
	if err != nil {
		tb.Fatal(err)
	}

	go func() {
		for range follower.C() {
		}
	}()
	side := func(name string, m sharding.Method[int, int]) turns.Side {
		return turns.Side{Name: name, Run: func(d time.Duration) float64 {
			return turns.Callers(tb, clients, d, func(int, int) error {
				_, err := m.Ask(ctx, node, "a", 1)
				return err
			})
		}}
	}
	return turns.Compare(tb, p, side("the node is not asked who follows", addAlone), side("nobody follows", addPlain),
		side("followed", addFollowed), side("with an effect", addEffects), side("with an effect and a map", add))
}

// BenchmarkBusyEntity: what nobody follows costs nothing that can be measured, and effects do not
// keep commands from being stored together.
func BenchmarkBusyEntity(b *testing.B) {
	for b.Loop() {
		o := busyEntity(b, turns.Pace{Rounds: 15, Turn: 300 * time.Millisecond})
		b.ReportMetric(o.Rate[0], "commands/s")
		for i, name := range []string{"", "not-followed", "followed", "effect", "effect-map"} {
			if i > 0 {
				b.ReportMetric(o.Ratio[i], name+"-ratio")
			}
		}
	}
	quiet(b)
}
