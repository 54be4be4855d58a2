package projection_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// streamReads counts the reads of the accounts' and the reactions' streams.
type streamReads struct {
	journal.Journal

	reads *atomic.Int64
}

func (s streamReads) Unwrap() journal.Journal { return s.Journal }

func (s streamReads) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	if st.Type == "account" || strings.HasPrefix(st.Type, "mail") {
		s.reads.Add(1)
	}
	return s.Journal.Read(ctx, st, after, limit)
}

func (s streamReads) TailSlices(ctx context.Context, entityType string, after map[int]journal.Offset, limit int) (map[int]journal.TailPage, error) {
	return journal.TailSlices(ctx, s.Journal, entityType, after, limit)
}

// Three idle reactions send few reads in a failover, and still find an event whose notification was lost in the crash.
func TestReadsInFailover(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(3)
	for name, c := range slowtest.Sorted(map[string]struct {
		types  int
		poller bool
		reads  int64
	}{
		"3 types":            {3, true, 500},
		"100 types":          {100, true, 500},
		"one slice per read": {3, false, 1600},
	}) {
		t.Run(name, func(t *testing.T) {
			sample.Select(t)
			synctest.Test(t, func(t *testing.T) {
				const reactions = 3
				all := &sliced{Store: memory.New()}
				store := streamReads{all, &all.reads}
				if !c.poller {
					single := &metered{Journal: all.Store, delay: 30 * time.Millisecond}
					store = streamReads{single, &single.reads}
				}

				p := &polled{ledger: newLedger(t, all.Store), handled: make(chan struct{}, reactions*journal.Slices)}
				p.typ.Shards = 6
				depositOn(p.typ)
				entities := []sharding.Entity{p.typ}
				for i := 1; i < c.types; i++ {
					other := persistence.NewType(fmt.Sprint("other-", i), func(n int, _ Deposited) int { return n })
					other.Shards = 6
					persistence.Handle(other, "touch", func(int, int) ([]Deposited, error) { return nil, nil }, func(n int) int { return n })
					entities = append(entities, other)
				}

				for i := range reactions {
					entities = append(entities, projection.React(fmt.Sprint("mail-", i), p.typ, projection.FromNow(), func(context.Context, sharding.Router, projection.Envelope[Deposited]) error {
						p.handled <- struct{}{}
						return nil
					}))
				}

				for slice := range journal.Slices { // a takeover verifies the last event of each slice
					p.write(slice, false)
				}
				time.Sleep(time.Hour)
				r := rig.New(rig.Config{Store: store, Node: func(*rig.Process) holdfast.Config {
					return holdfast.Config{Cluster: "test", Entities: entities, Logger: slog.New(slog.DiscardHandler)}
				}})
				defer r.Close()
				if err := r.Live(t.Context()); err != nil {
					t.Fatal(err)
				}

				time.Sleep(8 * time.Second)

				var err error
				p.token, err = all.Claim(t.Context(), oneShard, 1<<50, 1, "writer")
				if err != nil {
					t.Fatal(err)
				}

				store.reads.Store(0)
				began := time.Now()
				const lost = 4 // one for each process
				for i := range lost {
					p.write(i*journal.Slices/lost, false)
				}

				r.Kill(r.Places()[1].Now(), false, 0)
				for range reactions * lost {
					<-p.handled
				}
				took := time.Since(began)
				time.Sleep(30*time.Second - took)
				const perEvent = 7 // a read and the polls that follow it
				got := store.reads.Load() - reactions*lost*perEvent
				t.Logf("%d reads, events handled after %v", got, took)
				if got > c.reads || took > 10*time.Second {
					t.Errorf("got %d reads and a delay of %v, want at most %d and 10s", got, took, c.reads)
				}
			})
		})
	}
}
