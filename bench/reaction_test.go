package bench

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/record/bell"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// unrelayed binds a type to a Bell that is not connected to other nodes.
type unrelayed struct {
	persistence.Bindable

	bell *bell.Bell
}

func (u unrelayed) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	own := *o.Services
	own.Bell, o.Services = u.bell, &own
	return u.Bindable.BindStore(store, o)
}

// reacting is an entity type and a reaction to its events.
type reacting struct {
	source   *persistence.Type[int, int]
	add      sharding.Method[int, int]
	reaction persistence.Bindable
	// handled receives the time of each call of the reaction.
	handled chan time.Time
}

func newReacting(name string) *reacting {
	r := &reacting{source: persistence.NewType(name, func(sum, n int) int { return sum + n }), handled: make(chan time.Time, 1<<16)}
	r.source.Shards = 30
	r.add = persistence.Handle(r.source, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
	r.reaction = projection.React(name, r.source, projection.FromNow(), func(context.Context, sharding.Router, projection.Envelope[int]) error {
		r.handled <- time.Now()
		return nil
	})
	return r
}

// run sends commands through random nodes. It returns the time until the reaction has seen all their events.
func (r *reacting) run(b *testing.B, nodes []*holdfast.Node, callers, commands int) time.Duration {
	began, last := time.Now(), time.Time{}
	var sent atomic.Int64
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for sent.Add(1) <= int64(commands) {
				if _, err := r.add.Ask(b.Context(), nodes[rand.IntN(len(nodes))], strconv.Itoa(rand.IntN(1000)), 1); err != nil {
					b.Error(err)
				}
			}
		})
	}

	wg.Wait()
	if b.Failed() {
		b.FailNow()
	}
	for range commands {
		last = <-r.handled
	}
	return last.Sub(began)
}

// BenchmarkReaction measures the time from sending a command to the call of a reaction in an idle cluster of three
// nodes, with and without notifications between nodes. The target is a median below 20 ms. It also compares the
// throughput of 64 callers, which notifications should not reduce. The store is SQLite, unless HOLDFAST_BENCH_STORE
// has the URL of an empty one.
func BenchmarkReaction(b *testing.B) {
	url := cmp.Or(os.Getenv("HOLDFAST_BENCH_STORE"), open.FileURL(filepath.Join(b.TempDir(), "journal.db")))
	woken, polling := newReacting("woken"), newReacting("polling")
	ports, targets := freePorts(b, 3)
	nodes := make([]*holdfast.Node, len(ports))
	var wg sync.WaitGroup
	for i := range nodes {
		store, err := open.Open(b.Context(), url, open.Config{Create: true, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = store.Close() })
		wg.Go(func() {
			bell := bell.New()
			if nodes[i], err = startNode(within(b), targets, ports[i], store, woken.source, woken.reaction, unrelayed{polling.source, bell}, unrelayed{polling.reaction, bell}); err != nil {
				b.Error(err)
			}
		})
	}

	wg.Wait()
	if b.Failed() {
		b.FailNow()
	}
	defer func() {
		for _, n := range nodes {
			wg.Go(func() { _ = n.Shutdown(context.Background()) })
		}
		wg.Wait()
	}()

	woken.run(b, nodes, 64, 3000)
	polling.run(b, nodes, 64, 3000)
	pause(b.Context(), 3*time.Second)

	var with, without []time.Duration
	var ratios []float64
	for b.Loop() {
		for range 31 {
			with = append(with, woken.run(b, nodes, 1, 1))
			without = append(without, polling.run(b, nodes, 1, 1))
			pause(b.Context(), 100*time.Millisecond)
		}
		for range 9 {
			ratios = append(ratios, polling.run(b, nodes, 64, 3000).Seconds()/woken.run(b, nodes, 64, 3000).Seconds())
		}
	}

	slices.Sort(with)
	slices.Sort(without)
	slices.Sort(ratios)
	b.Logf("longest delay: %v, polling %v; throughput ratios: %.2f", with[len(with)-1], without[len(without)-1], ratios)
	b.ReportMetric(with[len(with)/2].Seconds()*1e3, "median-ms")
	b.ReportMetric(without[len(without)/2].Seconds()*1e3, "polling-median-ms")
	b.ReportMetric(ratios[len(ratios)/2], "throughput/polling")
}
