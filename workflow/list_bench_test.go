//go:build unix

package workflow_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// BenchmarkList: with 100,000 open workflows on one node, a page of the list and a reading of the metrics are
// to take less than 10 ms of processor time each.
func BenchmarkList(b *testing.B) {
	const typ, n = "sleeper", 100_000
	sleepers := workflow.New(typ, func(ctx context.Context, w *workflow.Run, hours int) (int, error) {
		return 0, w.Sleep(ctx, time.Duration(hours)*time.Hour)
	})
	bound := sleepers.BindStore(storeOfSleepers(b, typ, n), persistence.BindOptions{Logger: slog.New(slog.DiscardHandler)})
	stats, _ := workflow.StatsOf(bound)
	w := shardtest.Empty(b)
	node := w.Start(shardtest.Setup{Entities: []sharding.Entity{bound}})
	w.Place()
	for known := 0; known < n; known = stats().Open[workflow.Waiting] {
		shardtest.Elapse(100 * time.Millisecond)
	}

	measure := func(name string, f func() (open, shown int), shown int) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			f() // the workflows of a page are in memory from now on
			before := processorTime(b)
			for b.Loop() {
				if open, got := f(); open != n || got != shown {
					b.Fatalf("got %d of %d workflows, want %d of %d", got, open, shown, n)
				}
			}
			b.ReportMetric((processorTime(b)-before).Seconds()*1000/float64(b.N), "cpu-ms/op")
		})
	}
	both := func(where string) {
		measure("page/"+where, func() (open, shown int) {
			page, err := sleepers.List(b.Context(), node, []string{"(any)"}, workflow.Query{After: "sleeper-5"})
			if err != nil {
				b.Fatal(err)
			}
			return page.Open[workflow.Waiting], len(page.Workflows)
		}, workflow.DefaultPage)
		measure("metrics/"+where, func() (open, shown int) { return stats().Open[workflow.Waiting], 0 }, 0)
	}
	both("asleep")
	for i := range n {
		if _, err := sleepers.Status(b.Context(), node, fmt.Sprint("sleeper-", i)); err != nil {
			b.Fatal(err)
		}
	}
	both("in-memory")
}

// processorTime returns the user time of this process.
func processorTime(tb testing.TB) time.Duration {
	tb.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		tb.Fatal(err)
	}
	return time.Duration(u.Utime.Nano())
}

// storeOfSleepers returns a store with n workflows that sleep, as other nodes would have left it.
func storeOfSleepers(tb testing.TB, typ string, n int) journal.Journal {
	tb.Helper()
	store, ctx := memory.New(), tb.Context()
	claim := func(s journal.Shard) journal.Token {
		token, err := store.Claim(ctx, s, 1, 1, "before")
		if err != nil {
			tb.Fatal(err)
		}
		return token
	}
	add := func(a journal.Append) {
		if r := store.Append(ctx, []journal.Append{a}); r[0].Err != nil {
			tb.Fatal(r[0].Err)
		}
	}
	wake := time.Now().Add(10_000 * time.Hour).UnixMilli()
	tokens, index := make([]journal.Token, sharding.DefaultShards), make([][]journal.Event, sharding.DefaultShards)
	for i := range tokens {
		tokens[i] = claim(journal.Shard{Type: typ, Index: i})
	}

	for i := range n {
		id := fmt.Sprint("sleeper-", i)
		shard := sharding.ShardOf(id, len(tokens))
		add(journal.Append{
			Stream: journal.Stream{Shard: journal.Shard{Type: typ, Index: shard}, ID: id}, Token: tokens[shard],
			Events: []journal.Event{
				{Type: "wrote", Version: 1, Payload: fmt.Appendf(nil, `{"begun":{"t":%d,"in":{"j":10000},"key":"k%d"}}`, time.Now().UnixMilli(), i)},
				{Type: "wrote", Version: 1, Payload: fmt.Appendf(nil, `{"due":%d}`, wake)},
			},
		})
		index[shard] = append(index[shard], journal.Event{Type: "set", Version: 1, Payload: append(binary.BigEndian.AppendUint64(nil, uint64(wake)), id...)})
	}

	for i, events := range index {
		s := journal.Stream{Shard: journal.Shard{Type: typ + "#reminders", Index: i}, ID: fmt.Sprint("index-", i)}
		token, seq := claim(s.Shard), uint64(0)
		for part := range slices.Chunk(events, 100) {
			add(journal.Append{Stream: s, Token: token, Expected: seq, Events: part})
			seq += uint64(len(part))
		}
	}
	return store
}
