package bench

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/sharding"
)

// where is an entity type whose entities say which node they are on.
func where(name string, shards int) (sharding.Entity, sharding.Method[int, string]) {
	ask, def := sharding.MakeMethod[int, string](name, "where", nil, nil)
	return whereEntity{sharding.Definition{
		Name: name, Shards: shards, PassivateAfter: -1, Methods: map[string]*sharding.MethodDef{"where": def},
		New: func() sharding.Behavior { return &whereBehavior{} },
	}}, ask
}

type whereEntity struct{ def sharding.Definition }

func (w whereEntity) Definition() *sharding.Definition { return &w.def }

type whereBehavior struct{ node string }

func (w *whereBehavior) Start(_ context.Context, a *sharding.Activation) error {
	w.node = a.Node
	return nil
}
func (w *whereBehavior) Handle(context.Context, *sharding.Call) (any, error) { return w.node, nil }
func (w *whereBehavior) Stop(context.Context)                                {}

// idIn returns an entity id in a shard.
func idIn(shard, shards int) string {
	for i := 0; ; i++ {
		if id := strconv.Itoa(i); sharding.ShardOf(id, shards) == shard {
			return id
		}
	}
}

// moving is a cluster of nodes in this process; the last one comes and goes.
type moving struct {
	tb      testing.TB
	targets []string
	ports   []int
	entity  sharding.Entity
	nodes   []*holdfast.Node
}

func startMoving(tb testing.TB, nodes int, entity sharding.Entity) *moving {
	tb.Helper()
	m := &moving{tb: tb, entity: entity, nodes: make([]*holdfast.Node, nodes)}
	m.ports, m.targets = freePorts(tb, nodes)
	var wg sync.WaitGroup
	for i := range m.nodes {
		wg.Go(func() { m.start(i) })
	}

	wg.Wait()
	tb.Cleanup(func() {
		for _, n := range m.nodes {
			if err := n.Shutdown(context.Background()); err != nil {
				tb.Errorf("shutdown: %v", err)
			}
		}
	})
	if tb.Failed() {
		tb.FailNow()
	}
	m.whole()
	return m
}

func (m *moving) start(i int) {
	n, err := startNode(within(m.tb), m.targets, m.ports[i], nil, m.entity)
	if err != nil {
		m.tb.Errorf("start: %v", err)
		return
	}
	m.nodes[i] = n
}

// whole waits until all nodes are up and each owns its share.
func (m *moving) whole() {
	m.tb.Helper()
	name, shards := m.entity.Definition().Name, m.entity.Definition().Shards
	share := shards / len(m.nodes)
	m.until("the cluster is whole", func() bool {
		for _, n := range m.nodes {
			up := 0
			for _, o := range n.View().Members {
				if o.Status == member.Up {
					up++
				}
			}
			if up != len(m.nodes) || len(n.View().Members) != up || n.Stats()[name].Running < share {
				return false
			}
		}
		return true
	})
}

func (m *moving) until(what string, done func() bool) {
	m.tb.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	limit := time.After(time.Minute)
	for !done() {
		select {
		case <-tick.C:
		case <-limit:
			m.tb.Fatalf("not after a minute: %s", what)
		}
	}
}

// paced calls f about perSecond times a second, in an open loop, until stop is
// called, and returns how many calls failed and the slowest.
func paced(perSecond int, f func(i int) error) (stop func() (calls, failed int64, slowest time.Duration)) {
	var calls, failed, slow atomic.Int64
	end := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(time.Second / time.Duration(perSecond))
		defer tick.Stop()
		for i := 0; ; i++ {
			select {
			case <-end:
				return
			case <-tick.C:
			}

			wg.Go(func() {
				began := time.Now()
				if f(i) != nil {
					failed.Add(1)
				}
				calls.Add(1)
				for took := int64(time.Since(began)); ; {
					old := slow.Load()
					if took <= old || slow.CompareAndSwap(old, took) {
						return
					}
				}
			})
		}
	})
	return func() (int64, int64, time.Duration) {
		close(end)
		wg.Wait()
		return calls.Load(), failed.Load(), time.Duration(slow.Load())
	}
}

// BenchmarkMove moves single shards: of three nodes with one shard each, one
// leaves and another comes, again and again, with 500 calls a second to all of
// them. Each shard is also called each
// millisecond, one call after the other. The
// time for which one was unavailable is that between the last answer of its old
// owner and the first one of its new; beside it the same between any two answers
// of shards that did not move: what the machine does to any call.
func BenchmarkMove(b *testing.B) {
	const shards, rounds = 3, 20
	for b.Loop() {
		entity, ask := where("moving", shards)
		m := startMoving(b, 3, entity)
		ctx := within(b)
		ids := make([]string, shards)
		for shard := range ids {
			ids[shard] = idIn(shard, shards)
		}

		stop := paced(500, func(i int) error {
			_, err := ask.Ask(ctx, m.nodes[i%2], ids[i%shards], 0)
			return err
		})
		w := watched{tb: b, call: func(shard int) (string, error) { return ask.Ask(ctx, m.nodes[0], ids[shard], 0) }}
		for range rounds {
			w.during(shards, func() {
				if err := m.nodes[2].Shutdown(ctx); err != nil {
					b.Errorf("shutdown: %v", err)
				}
			})
			w.during(shards, func() {
				m.start(2)
				m.whole()
			})
		}

		calls, failed, _ := stop()
		report(b, "moved", w.moved)
		report(b, "stayed", w.stayed)
		b.ReportMetric(float64(failed), "failed")
		b.Logf("%d calls, %d failed", calls, failed)
	}
	quiet(b)
}

// watched is the time between answers of shards, one call after the other.
type watched struct {
	tb   testing.TB
	call func(shard int) (node string, err error)

	mu            sync.Mutex
	moved, stayed []time.Duration
}

// during watches all shards while change runs.
func (w *watched) during(shards int, change func()) {
	w.tb.Helper()
	var wg sync.WaitGroup
	var over atomic.Bool
	for shard := range shards {
		wg.Go(func() {
			last, at := "", time.Time{}
			tick := time.NewTicker(time.Millisecond)
			defer tick.Stop()
			for ; !over.Load(); <-tick.C {
				node, err := w.call(shard)
				now := time.Now()
				if err != nil {
					w.tb.Errorf("call: %v", err)
					return
				}

				w.mu.Lock()
				switch last {
				case "":
				case node:
					w.stayed = append(w.stayed, now.Sub(at))
				default:
					w.moved = append(w.moved, now.Sub(at))
				}
				w.mu.Unlock()
				last, at = node, now
			}
		})
	}

	change()
	over.Store(true)
	wg.Wait()
}

func report(b *testing.B, name string, d []time.Duration) {
	b.Helper()
	if len(d) == 0 {
		b.Fatalf("no shard %s", name)
	}
	slices.Sort(d)
	ms := func(d time.Duration) float64 { return d.Seconds() * 1000 }
	b.ReportMetric(ms(d[len(d)/2]), name+"-median-ms")
	b.ReportMetric(ms(d[len(d)*99/100]), name+"-p99-ms")
	b.Logf("%s: %d, median %s, worst %s", name, len(d), d[len(d)/2], d[len(d)-1])
}

// BenchmarkLeave has a node with 1,000 shards leave under 500 calls a second.
func BenchmarkLeave(b *testing.B) {
	const shards = 3000
	for b.Loop() {
		entity, ask := where("moving", shards)
		m := startMoving(b, 3, entity)
		ctx := within(b)
		ids := make([]string, shards)
		for shard := range ids {
			ids[shard] = idIn(shard, shards)
			if _, err := ask.Ask(ctx, m.nodes[0], ids[shard], 0); err != nil {
				b.Fatal(err)
			}
		}

		stop := paced(500, func(i int) error {
			_, err := ask.Ask(ctx, m.nodes[i%2], ids[i*7919%shards], 0)
			return err
		})
		usual := time.After(2 * time.Second)
		had := m.nodes[2].Stats()["moving"].Running
		<-usual // the load goes on for a while before and after
		began := time.Now()
		gone := make(chan error, 1)
		go func() { gone <- m.nodes[2].Shutdown(ctx) }()
		m.until("the others own all shards", func() bool {
			return m.nodes[2].Stats()["moving"].Running == 0 &&
				m.nodes[0].Stats()["moving"].Running+m.nodes[1].Stats()["moving"].Running == shards
		})
		took := time.Since(began)
		if err := <-gone; err != nil {
			b.Error(err)
		}

		time.Sleep(2 * time.Second)
		calls, failed, slowest := stop()
		b.ReportMetric(took.Seconds(), "s")
		b.ReportMetric(float64(had), "shards")
		b.ReportMetric(float64(failed), "failed")
		b.ReportMetric(slowest.Seconds()*1000, "slowest-ms")
		b.Logf("%d shards off in %s; %d calls, %d failed, the slowest took %s", had, took, calls, failed, slowest)
	}
	quiet(b)
}
