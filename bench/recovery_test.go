package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// recoverers ask the entities of the dead node, servers go on with others.
	recoverers, servers = 64, 8
	// snapshotBalance must equal the sum of the events before the snapshot, or the nodes ignore all snapshots.
	snapshotBalance = 1_000_000
	// snapshotAt events are in the snapshot, eventsAfter follow.
	snapshotAt, eventsAfter = 20, 5
)

// recovered is what a death cost.
type recovered struct {
	// first and all: from the kill until the first entity of the dead node has
	// answered a query, and until every one has.
	first, all time.Duration
	// median and longest time of a command to an entity of a node that lives, from
	// the kill until all are back, and their rate.
	median, longest time.Duration
	rate            float64
}

func (r recovered) figures() []float64 {
	return []float64{r.first.Seconds(), r.all.Seconds(), r.median.Seconds(), r.longest.Seconds(), r.rate}
}

// recovery kills one of three processes, with entities in its memory, while
// others are being written to, and asks each of the dead one's; with write it
// deposits into them.
func recovery(tb testing.TB, entities int, write bool) recovered {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "journal.sqlite")
	store, err := sqlite.Open(within(tb), sqlite.Config{Path: path})
	if err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() { _ = store.Close() })
	ids := make([]string, 4*entities+4000)
	for i := range ids {
		ids[i] = idleID(i)
	}

	writeHistories(tb, store, ids)

	ports, targets := freePorts(tb, 3)
	b := newBank()
	waits := []func() *process{
		spawn(tb, child{Targets: targets, Port: ports[1], Store: path}),
		spawn(tb, child{Targets: targets, Port: ports[2], Store: path}),
	}
	n, err := startNode(within(tb), targets, ports[0], store, b.accounts)
	if err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() {
		if err := n.Shutdown(context.Background()); err != nil {
			tb.Errorf("shutdown: %v", err)
		}
	})
	victim := waits[0]()
	waits[1]()
	owners := settledOwners(tb, "http://"+n.ManagementAddr()+"/cluster/shards/account")
	var dead, alive []string
	for _, id := range ids {
		switch owner := owners[sharding.ShardOf(id, len(owners))]; {
		case owner == victim.Node && len(dead) < entities:
			dead = append(dead, id)
		case owner != victim.Node && len(alive) < entities:
			alive = append(alive, id)
		}
	}

	if len(dead) < entities || len(alive) == 0 {
		tb.Fatalf("the node to be killed has %d entities, want %d", len(dead), entities)
	}

	ctx := within(tb)
	ask := func(id string) error {
		got, err := b.balance.Ask(ctx, n, id, struct{}{})
		if want := int64(snapshotBalance + eventsAfter); err == nil && got != want {
			err = fmt.Errorf("entity %s has %d, want %d", id, got, want)
		}
		return err
	}
	each(tb, dead, ask)
	back := ask
	if write {
		back = func(id string) error {
			got, err := b.deposit.Ask(sharding.CommandID(ctx, "back-"+id), n, id, deposit{1})
			if want := int64(snapshotBalance + eventsAfter + 1); err == nil && got != want {
				err = fmt.Errorf("entity %s has %d, want %d", id, got, want)
			}
			return err
		}
	}

	var stop atomic.Bool
	times := make([][]time.Duration, servers)
	errs := make([]error, servers)
	var wg sync.WaitGroup
	for i := range servers {
		wg.Go(func() {
			for turn := i; !stop.Load(); turn += servers {
				began := time.Now()
				id := alive[turn%len(alive)]
				if _, err := b.deposit.Ask(sharding.CommandID(ctx, fmt.Sprint("alive-", turn)), n, id, deposit{1}); err != nil {
					errs[i] = err
					return
				}
				times[i] = append(times[i], time.Since(began))
			}
		})
	}

	var once sync.Once
	var r recovered
	began := time.Now()
	victim.kill(tb)
	each(tb, dead, func(id string) error {
		err := back(id)
		once.Do(func() { r.first = time.Since(began) })
		return err
	})
	r.all = time.Since(began)
	stop.Store(true)
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		tb.Fatalf("an entity of a node that lives: %v", err)
	}

	all := slices.Concat(times...)
	if len(all) == 0 {
		tb.Fatal("nothing was served meanwhile")
	}
	slices.Sort(all)
	r.median, r.longest, r.rate = all[len(all)/2], all[len(all)-1], float64(len(all))/r.all.Seconds()
	return r
}

// each calls f for every id, recoverers at a time.
func each(tb testing.TB, ids []string, f func(id string) error) {
	tb.Helper()
	var next atomic.Int64
	errs := make([]error, recoverers)
	var wg sync.WaitGroup
	for w := range recoverers {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(ids)) && errs[w] == nil; i = next.Add(1) - 1 {
				errs[w] = f(ids[i])
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		tb.Fatal(err)
	}
}

// writeHistories gives every entity a snapshot and some events after it.
func writeHistories(tb testing.TB, store journal.Journal, ids []string) {
	tb.Helper()
	ctx := within(tb)
	events, err := newBank().accounts.EncodeEvents(slices.Repeat([]deposited{{snapshotBalance / snapshotAt}}, snapshotAt)...)
	if err != nil {
		tb.Fatal(err)
	}

	after, err := newBank().accounts.EncodeEvents(slices.Repeat([]deposited{{1}}, eventsAfter)...)
	if err != nil {
		tb.Fatal(err)
	}
	// The format of package persistence, version 0 of the state.
	snapshot := fmt.Appendf([]byte{1, 0}, `{"Balance":%d}`, snapshotBalance)
	tokens := make([]journal.Token, sharding.DefaultShards)
	for i := range tokens {
		if tokens[i], err = store.Claim(ctx, journal.Shard{Type: "account", Index: i}, 1, 1, "bench"); err != nil {
			tb.Fatal(err)
		}
	}

	for part := range slices.Chunk(ids, 500) {
		for _, step := range []journal.Append{
			{Events: events, Snapshot: &journal.Snapshot{Seq: snapshotAt, Payload: snapshot}},
			{Events: after, Expected: snapshotAt},
		} {
			batch := make([]journal.Append, len(part))
			for i, id := range part {
				shard := sharding.ShardOf(id, len(tokens))
				batch[i] = step
				batch[i].Stream = journal.Stream{Shard: journal.Shard{Type: "account", Index: shard}, ID: id}
				batch[i].Token = tokens[shard]
			}
			for _, r := range store.Append(ctx, batch) {
				if r.Err != nil {
					tb.Fatal(r.Err)
				}
			}
		}
	}
}

// settledOwners waits until three nodes have about a third of the shards each,
// all running, and returns the owner of each shard.
func settledOwners(tb testing.TB, url string) []string {
	tb.Helper()
	type body struct {
		Rows []struct {
			State string
			Owner *struct{ ID string }
		}
	}
	ctx := within(tb)
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()

	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			tb.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			tb.Fatal(err)
		}

		var b body
		err = json.NewDecoder(resp.Body).Decode(&b)
		_ = resp.Body.Close()
		if err != nil {
			tb.Fatal(err)
		}

		owners, count := make([]string, len(b.Rows)), map[string]int{}
		for i, row := range b.Rows {
			if row.State == "running" && row.Owner != nil {
				owners[i] = row.Owner.ID
				count[row.Owner.ID]++
			}
		}

		running, least := 0, len(b.Rows)
		for _, n := range count {
			running, least = running+n, min(least, n)
		}
		if len(b.Rows) > 0 && running == len(b.Rows) && len(count) == 3 && least >= len(b.Rows)*3/10 {
			return owners
		}

		select {
		case <-tick.C:
		case <-ctx.Done():
			tb.Fatalf("shards per node are %v of %d, want a third each", count, len(b.Rows))
		}
	}
}

// BenchmarkRecovery: 10,000 entities of a node that died are to be back within
// 5 seconds, the detection of its death included.
func BenchmarkRecovery(b *testing.B) {
	for _, write := range []bool{false, true} {
		name := map[bool]string{false: "query", true: "deposit"}[write]
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				r := recovery(b, scaled(10_000), write)
				b.ReportMetric(r.first.Seconds(), "s-first")
				b.ReportMetric(r.all.Seconds(), "s-all")
				b.ReportMetric(r.median.Seconds()*1e3, "ms-alive-median")
				b.ReportMetric(r.longest.Seconds()*1e3, "ms-alive-longest")
				b.ReportMetric(r.rate, "alive/s")
			}
			quiet(b)
		})
	}
}
