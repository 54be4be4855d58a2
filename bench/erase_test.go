package bench

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

// erased is how many entities are erased while others are in use.
const erased = 10_000

// eraseBeside compares how long commands of other entities take at worst, but for one in
// a hundred, while entities are erased and while they are not. Both take turns. Erasing is
// one loop, as a job for it has.
func eraseBeside(tb testing.TB, entities int) (quiet, erasing time.Duration) {
	tb.Helper()
	ctx := within(tb)
	store, err := sqlite.Open(ctx, sqlite.Config{Path: filepath.Join(tb.TempDir(), "erase.db")})
	if err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() { _ = store.Close() })
	b := newBank()
	erase := persistence.Erase(b.accounts, "erase", func(account, struct{}) ([]deposited, error) { return []deposited{{}}, nil },
		func(account) struct{} { return struct{}{} })
	n := single(tb, store, b.accounts)
	const clients = 8
	parallel := func(count int, do func(i int) error) {
		var next atomic.Int64
		var all sync.WaitGroup
		for range 64 {
			all.Go(func() {
				for i := int(next.Add(1)) - 1; i < count; i = int(next.Add(1)) - 1 {
					if err := do(i); err != nil {
						tb.Error(err)
						return
					}
				}
			})
		}
		all.Wait()
	}
	parallel(entities, func(i int) error {
		_, err := b.deposit.Ask(sharding.CommandID(ctx, "first"), n, fmt.Sprint("gone-", i), deposit{1})
		return err
	})
	asking := within(tb) // a phase that is over leaves the calls under way alone
	phase := func(d time.Duration, job func(ctx context.Context)) (took []time.Duration) {
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		var all sync.WaitGroup
		var mu sync.Mutex
		for c := range clients {
			all.Go(func() {
				var own []time.Duration
				for i := 0; ctx.Err() == nil; i++ {
					began := time.Now()
					if _, err := b.deposit.Ask(asking, n, fmt.Sprint("kept-", c, "-", i%50), deposit{1}); err != nil {
						tb.Error(err)
						return
					}
					own = append(own, time.Since(began))
				}
				mu.Lock()
				defer mu.Unlock()
				took = append(took, own...)
			})
		}

		job(ctx)
		all.Wait()
		return took
	}
	var without, with []time.Duration
	phase(time.Second, func(context.Context) {}) // loads the entities
	for next := 0; next < entities && !tb.Failed(); {
		without = append(without, phase(500*time.Millisecond, func(context.Context) {})...)
		with = append(with, phase(500*time.Millisecond, func(turn context.Context) {
			for ; next < entities && turn.Err() == nil; next++ {
				if _, err := erase.Ask(ctx, n, fmt.Sprint("gone-", next), struct{}{}); err != nil {
					tb.Error(err)
					return
				}
			}
		})...)
	}
	return percentile99(without), percentile99(with)
}

func percentile99(took []time.Duration) time.Duration {
	slices.Sort(took)
	return took[len(took)*99/100]
}

// BenchmarkErase: others may take at most twice as long is the target.
func BenchmarkErase(b *testing.B) {
	for b.Loop() {
		quiet, erasing := eraseBeside(b, erased)
		b.ReportMetric(float64(quiet.Microseconds()), "p99-us")
		b.ReportMetric(float64(erasing.Microseconds()), "p99-us-erasing")
		b.ReportMetric(float64(erasing)/float64(quiet), "x-p99")
	}
	quiet(b)
}
