//go:build unix

package bench

import (
	"context"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
)

// BenchmarkStart starts three nodes with 10,000 shards in this process. It reports the processor time until
// each node has its share, of which at most a second is the target. From the first answer on, 500 calls a
// second go to all shards.
func BenchmarkStart(b *testing.B) {
	const nodes, shards = 3, 10_000
	ids := make([]string, shards)
	for shard := range ids {
		ids[shard] = idIn(shard, shards)
	}

	processor := func() time.Duration {
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			b.Fatal(err)
		}
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	var used, whole, slowest time.Duration
	failed := 0.0
	for b.Loop() {
		entity, ask := where("starting", shards)
		m := &moving{tb: b, entity: entity, nodes: make([]*holdfast.Node, nodes)}
		m.ports, m.targets = freePorts(b, nodes)
		ctx := within(b)
		before, began := processor(), time.Now()
		started := make(chan *holdfast.Node, nodes)
		var starts sync.WaitGroup
		for i := range nodes {
			starts.Go(func() {
				m.start(i)
				started <- m.nodes[i]
			})
		}

		first := <-started
		if first == nil {
			b.FailNow()
		}
		if _, err := ask.Ask(ctx, first, ids[0], 0); err != nil {
			b.Fatal(err)
		}

		stop := paced(500, func(i int) error {
			_, err := ask.Ask(ctx, first, ids[i*7919%shards], 0)
			return err
		})
		starts.Wait()
		if b.Failed() {
			b.FailNow()
		}

		m.whole()
		used += processor() - before
		whole += time.Since(began)
		_, f, slow := stop()
		failed += float64(f)
		slowest = max(slowest, slow)
		for _, n := range m.nodes {
			if err := n.Shutdown(context.Background()); err != nil {
				b.Error(err)
			}
		}
	}

	b.ReportMetric(used.Seconds()/float64(b.N), "cpu-s")
	b.ReportMetric(whole.Seconds()/float64(b.N), "s")
	b.ReportMetric(failed, "failed")
	b.ReportMetric(slowest.Seconds()*1000, "slowest-ms")
	quiet(b)
}
