package bench

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/sharding"
)

// withoutIntents binds a type to a store that reads instead of storing an intent. It is the baseline for the
// cost of intents: a handler then needs one read before its first command, instead of a write.
type withoutIntents struct{ persistence.Bindable }

func (w withoutIntents) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	return w.Bindable.BindStore(readingInstead{store}, o)
}

type readingInstead struct{ journal.Journal }

func (s readingInstead) Unwrap() journal.Journal { return s.Journal }

func (s readingInstead) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	if a := &batch[0]; len(a.Events) == 0 && a.Command != nil {
		_, _, err := s.Command(ctx, a.Stream, a.Command.ID)
		return []journal.Result{{Err: err}}
	}
	return s.Journal.Append(ctx, batch)
}

// BenchmarkIntents measures how much longer a handler with one nested command takes because of its intent. The
// target is a third. The store is SQLite, unless HOLDFAST_BENCH_STORE has the URL of an empty one.
func BenchmarkIntents(b *testing.B) {
	counter := func(name string) *persistence.Type[int, int] {
		t := persistence.NewType(name, func(sum, n int) int { return sum + n })
		t.Shards = 30
		return t
	}
	accounts, with, without := counter("account"), counter("with"), counter("without")
	deposit := persistence.Handle(accounts, "deposit", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
	pay := func(orders *persistence.Type[int, int]) sharding.Method[int, int] {
		return persistence.HandleResult(orders, "pay", func(ctx context.Context, r persistence.Result[int], n int) ([]int, error) {
			_, err := deposit.Ask(ctx, sharding.RouterOf(ctx), r.ID, n)
			return []int{n}, err
		}, func(r persistence.Result[int]) int { return r.State })
	}
	payWith, payWithout := pay(with), pay(without)
	url := cmp.Or(os.Getenv("HOLDFAST_BENCH_STORE"), open.FileURL(filepath.Join(b.TempDir(), "journal.db")))
	store, err := open.Open(b.Context(), url, open.Config{Create: true, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}

	b.Cleanup(func() { _ = store.Close() })
	ports, targets := freePorts(b, 1)
	node, err := startNode(within(b), targets, ports[0], store, accounts, with, withoutIntents{without})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = node.Shutdown(context.Background()) }()

	run := func(b *testing.B, m sharding.Method[int, int], callers, each int) float64 {
		began := time.Now()
		var wg sync.WaitGroup
		for caller := range callers {
			wg.Go(func() {
				for range each {
					if _, err := m.Ask(sharding.CommandID(b.Context(), rand.Text()), node, strconv.Itoa(caller), 1); err != nil {
						b.Error(err)
					}
				}
			})
		}
		wg.Wait()
		return time.Since(began).Seconds()
	}
	for _, load := range []struct{ callers, each int }{{1, 50}, {64, 5}} {
		b.Run("callers="+strconv.Itoa(load.callers), func(b *testing.B) {
			run(b, payWith, load.callers, load.each)
			run(b, payWithout, load.callers, load.each)
			var ratios []float64
			for b.Loop() {
				for range 21 {
					ratios = append(ratios, run(b, payWith, load.callers, load.each)/run(b, payWithout, load.callers, load.each))
				}
			}
			slices.Sort(ratios)
			b.Logf("ratios from %.2f to %.2f", ratios[0], ratios[len(ratios)-1])
			b.ReportMetric(ratios[len(ratios)/2], "time/without")
		})
	}
}
