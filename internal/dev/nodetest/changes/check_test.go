package changes_test

import (
	"bytes"
	"context"
	"encoding/gob"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

type gobCodec struct{}

func (gobCodec) Marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(v)
	return b.Bytes(), err
}

func (gobCodec) Unmarshal(b []byte, into any) error {
	return gob.NewDecoder(bytes.NewReader(b)).Decode(into)
}

// slowPages lets the entities change between any two events that a check reads.
type slowPages struct{ journal.Journal }

func (s slowPages) Unwrap() journal.Journal { return s.Journal }

func (s slowPages) Read(ctx context.Context, st journal.Stream, after uint64, _ int) (journal.Page, error) {
	time.Sleep(70 * time.Millisecond)
	return s.Journal.Read(ctx, st, after, 1)
}

// A history has the first name of each type that the workflow has called.
func TestCheckStoreReplaysCallsToRenamedType(t *testing.T) {
	program := func(name, formerly string) (holdfast.Config, *workflow.Type[int, int]) {
		counters := persistence.NewState[int](name)
		counters.Shards, counters.Formerly = 2, formerly
		add := persistence.Update(counters, "add", func(sum, n int) (int, error) { return sum + n, nil }, func(sum int) int { return sum })
		counting := workflow.New("counting", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
			if _, err := add.Ask(ctx, w, "a", n); err != nil {
				return 0, err
			}
			return n, w.Sleep(ctx, century)
		})
		counting.Shards = 2
		return release(counting, counters), counting
	}
	inWorld(t, func(w *world) {
		cfg, counting := program("counter", "")
		w.deploy(cfg, func(ctx context.Context, n *holdfast.Node) {
			check(counting.Start(ctx, n, "a", 1))
			time.Sleep(time.Second)
		})
		for formerly, want := range map[string]string{
			"counter": "", "": "counter/undeclared/entity counting/workflow/step-0 tally/startup/type",
		} {
			renamed, _ := program("tally", formerly)
			if got, _ := w.failures(w.Context(), renamed, holdfast.CheckOptions{}); got != want {
				w.Errorf("Formerly %q: got the failures %q, want %q", formerly, got, want)
			}
		}
	})
}

// Concurrent writes, erasure, renewal, expiry and KeepEvents cause no failure, and neither do other codecs.
func TestCheckStoreDuringWrites(t *testing.T) {
	total := func(n int64) int64 { return n }
	gobs := persistence.NewType("gob", func(n int64, m money) int64 { return n + m.Amount })
	gobs.Shards, gobs.SnapshotEvery, gobs.Codec = 2, 2, gobCodec{}
	addGob := persistence.Handle(gobs, "add", func(_, n int64) ([]money, error) { return []money{{Amount: n}}, nil }, total)
	persistence.Expire(gobs, persistence.Expiry[int64, money]{After: time.Second, Last: []money{{}}})
	messages := persistence.NewType("protobuf", func(n int64, m *wrapperspb.Int64Value) int64 { return n + m.GetValue() })
	messages.Shards, messages.SnapshotEvery = 2, 2
	decide := func(_, n int64) ([]*wrapperspb.Int64Value, error) {
		return []*wrapperspb.Int64Value{wrapperspb.Int64(n)}, nil
	}
	addMessage, renew := persistence.Handle(messages, "add", decide, total), persistence.Renew(messages, "renew", decide, total)
	options := card()
	options.keep = 300 * time.Millisecond
	cards, wallets := newAccounts[money](options), newWallets[money]("wallet")
	cfg := release(gobs, messages, cards.Entity, wallets.Entity)
	inWorld(t, func(w *world) {
		w.deploy(cfg, func(ctx context.Context, n *holdfast.Node) {
			must(wallets.add.Ask(ctx, n, "a", 1))
			written := make(chan struct{}, 1)
			go func() {
				for i := range 200 {
					must(addGob.Ask(ctx, n, fmt.Sprint(i/5%8+i/100*8), 1))
					must(addMessage.Ask(ctx, n, "a", 1))
					must(cards.add.Ask(ctx, n, "a", 1))
					must(wallets.add.Ask(ctx, n, "a", 1))
					if i%13 == 12 {
						must(renew.Ask(ctx, n, "a", 1))
						must(cards.erase.Ask(ctx, n, "a", struct{}{}))
					}
					time.Sleep(200 * time.Millisecond)
				}
				written <- struct{}{}
			}()
			for checker := (&world{T: w.T, store: slowPages{w.store}}); len(written) == 0; time.Sleep(10 * time.Millisecond) {
				if got, out := checker.failures(ctx, cfg, holdfast.CheckOptions{Parallel: 20}); got != "" {
					w.Errorf("got failures on healthy data:\n%s", out)
				}
			}

			if got := must(gobs.Load(ctx, w.store, "0")); got.State != 0 {
				w.Errorf("got %d, want an expired entity", got.State)
			}
		})
	})
}

type team[M any] struct{ Members M }

func newTeams[M any]() (sharding.Entity, sharding.Method[M, int]) {
	t := persistence.NewState[team[M]]("team")
	t.Shards = 2
	return t, persistence.Update(t, "set", func(_ team[M], m M) (team[M], error) { return team[M]{m}, nil }, func(team[M]) int { return 0 })
}

// The output has no map keys, and IDs only on request. The data of another cluster is not reported.
func TestCheckStoreOutput(t *testing.T) {
	inWorld(t, func(w *world) {
		teams, set := newTeams[map[string]money]()
		w.deploy(release(teams), func(ctx context.Context, n *holdfast.Node) {
			must(set.Ask(ctx, n, "blue", map[string]money{"private.name@example.private": {Amount: 1}}))
		})
		other := firstRelease()
		cfg := other.config()
		cfg.Cluster = "other"
		w.deploy(cfg, other.fill)

		teams, _ = newTeams[map[string]renamed]()
		const want = "team/renamed/state.Members.*.amount team/startup/state"
		if got, out := w.failures(w.Context(), release(teams), holdfast.CheckOptions{}); got != want || strings.Contains(out, "blue") {
			w.Errorf("got the failures %q, want %q and no ID:\n%s", got, want, out)
		}
		if got, out := w.failures(w.Context(), release(teams), holdfast.CheckOptions{Accept: strings.Fields(want), Details: true}); got != "" || !strings.Contains(out, "blue") {
			w.Errorf("got the failures %q, want none and an ID:\n%s", got, out)
		}

		teams, _ = newTeams[money]()
		if got, out := w.failures(w.Context(), release(teams), holdfast.CheckOptions{}); got == "" {
			w.Errorf("got no failure for a map that has become a struct:\n%s", out)
		}
	})
}

// heapWatch records the largest live heap between the pages of a listing.
type heapWatch struct {
	*sqlite.Store

	peak uint64
}

func (s *heapWatch) ListStreams(ctx context.Context, after journal.Cursor, limit int) (journal.StreamPage, error) {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	s.peak = max(s.peak, stats.HeapAlloc)
	return s.Store.ListStreams(ctx, after, limit)
}

// BenchmarkCheckStore reads entities with ten events from SQLite. Run it with -cpu 1.
func BenchmarkCheckStore(b *testing.B) {
	events := slices.Repeat([]journal.Event{{Type: "deposited", Version: 1, Payload: []byte(`{"amount":5,"memo":"rent"}`)}}, 10)
	for _, entities := range []int{2_000, 20_000} {
		b.Run(fmt.Sprint(entities), func(b *testing.B) {
			store := &heapWatch{Store: must(sqlite.Open(b.Context(), sqlite.Config{Path: b.TempDir() + "/journal"}))}
			defer func() { check(store.Close()) }()
			shard := journal.Shard{Type: "account"}
			token := must(store.Claim(b.Context(), shard, 1, 1, "benchmark"))
			for i := range entities / 100 {
				batch := make([]journal.Append, 100)
				for k := range batch {
					batch[k] = journal.Append{Stream: journal.Stream{Shard: shard, ID: fmt.Sprint(i, k)}, Token: token, Events: events, Time: time.Now()}
				}
				for _, r := range store.Append(b.Context(), batch) {
					check(r.Err)
				}
			}

			cfg := release(newAccounts[money](account()))
			cfg.Journal = store
			for b.Loop() {
				check(holdfast.CheckStore(b.Context(), cfg, holdfast.CheckOptions{Output: io.Discard}))
			}
			b.ReportMetric(float64(b.N*entities)/b.Elapsed().Seconds(), "entities/s")
			b.ReportMetric(float64(store.peak)/1e6, "heap-MB")
		})
	}
}
