package bench

import (
	"context"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// clients send deposits at once, as many write to the store beside them.
	clients  = 64
	accounts = 1000
)

// storeSide appends to a store by itself, each writer to streams of its own.
func storeSide(tb testing.TB, path string) turns.Side {
	tb.Helper()
	ctx := context.Background()
	store, err := sqlite.Open(ctx, sqlite.Config{Path: path})
	if err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() {
		if err := store.Close(); err != nil {
			tb.Error(err)
		}
	})
	tokens := make([]journal.Token, sharding.DefaultShards)
	for i := range tokens {
		if tokens[i], err = store.Claim(ctx, journal.Shard{Type: "account", Index: i}, 1, 1, "bench"); err != nil {
			tb.Fatal(err)
		}
	}

	var key atomic.Int64
	last := make([]uint64, accounts)
	return turns.Side{Name: "store", Run: func(d time.Duration) float64 {
		return turns.Callers(tb, clients, d, func(writer, n int) error {
			k := (writer + n*clients) % (accounts / clients * clients)
			a, err := depositAppend(fmt.Sprintf("acc-%d", k), tokens, last[k])
			if err != nil {
				return err
			}
			a.Command = &journal.Command{ID: fmt.Sprintf("key-%d", key.Add(1)), Reply: []byte("\x001")}
			r := store.Append(ctx, []journal.Append{a})[0]
			last[k] = r.Seq
			return r.Err
		})
	}}
}

// sharedSide appends to a store as the nodes of a bank do, three processes that share
// one file, and as many callers in all.
func sharedSide(tb testing.TB, path string) turns.Side {
	tb.Helper()
	var specs []appender
	for i := range 3 {
		specs = append(specs, appender{Path: path, Type: fmt.Sprint("account-", i), Callers: (clients + i) / 3, Commands: true})
	}
	all := startAppenders(tb, specs...)
	return turns.Side{Name: "store, 3 processes", Run: func(d time.Duration) float64 {
		total := 0
		for _, a := range all.turn(tb, d) {
			total += a.Count
		}
		return float64(total) / d.Seconds()
	}}
}

// durableDeposit measures deposits over HTTP at the demo bank, three processes
// that share one file, beside what one process can append to another by itself.
func durableDeposit(tb testing.TB, p turns.Pace) turns.Outcome {
	tb.Helper()
	dir := tb.TempDir()
	apis := demoBank(tb, 3, filepath.Join(dir, "bank.db"))
	conns := make([]*turns.Client, clients)
	for i := range conns {
		conns[i] = turns.NewClient(tb, apis[i%len(apis)])
	}
	var key atomic.Int64
	return turns.Compare(tb, p, storeSide(tb, filepath.Join(dir, "store.db")),
		turns.Side{Name: "deposits over HTTP, 3 nodes", Run: func(d time.Duration) float64 {
			return turns.Callers(tb, clients, d, func(c, n int) error {
				return conns[c].Deposit(fmt.Sprintf("acc-%d", (c*31+n*17)%accounts), fmt.Sprintf("key-%d", key.Add(1)))
			})
		}})
}

// BenchmarkDurableDeposit has no target but to be looked at.
func BenchmarkDurableDeposit(b *testing.B) {
	for b.Loop() {
		o := durableDeposit(b, turns.Pace{Rounds: 7, Turn: time.Second})
		b.ReportMetric(o.Rate[0], "store-appends/s")
		b.ReportMetric(o.Rate[1], "deposits/s")
		b.ReportMetric(o.Ratio[1], "ratio")
	}
	quiet(b)
}
