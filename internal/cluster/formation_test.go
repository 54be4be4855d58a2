package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/findtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// formationNodes is the number of nodes that start together.
	formationNodes = 30
	// formationDiffers is how long discovery gives them different answers.
	formationDiffers = 5 * time.Second
	// formationWithin bounds a run, in virtual time.
	formationWithin = 2 * time.Minute
)

// formationRuns is the number of seeds: 200 in CI, and as many as take a few seconds
// elsewhere.
func formationRuns() int {
	if n, err := strconv.Atoi(os.Getenv("HOLDFAST_FORMATION_RUNS")); err == nil {
		return n
	}
	return slowtest.Size(1, 5)
}

// formation is one simultaneous start of all nodes. It runs the real bootstrap and the real cluster
// over in-memory networks.
type formation struct {
	*rig
	seed     uint64
	began    time.Time
	view     findtest.View // what each node sees while answers differ
	settings bootstrap.Settings
	starts   []time.Duration // start time of each node

	mu       sync.Mutex
	handlers map[string]http.Handler // by management host:port
	calls    []int
	formed   []int // nodes that have formed a cluster
}

// drawFormation derives all random choices from a seed.
func drawFormation(r *rig, seed uint64) *formation {
	rng := rand.New(rand.NewPCG(seed, 1))
	f := &formation{
		rig: r, seed: seed, handlers: map[string]http.Handler{}, calls: make([]int, formationNodes),
		settings: bootstrap.Settings{
			RequiredContactPoints: []int{2, formationNodes / 3, formationNodes}[rng.IntN(3)],
			StableMargin:          []time.Duration{time.Second, 2 * time.Second, 5 * time.Second}[rng.IntN(3)],
		},
		view: findtest.Views()[rng.IntN(len(findtest.Views()))],
	}
	for range formationNodes {
		f.starts = append(f.starts, time.Duration(rng.Int64N(int64(2*time.Second))))
	}
	return f
}

func formationIP(n int) string { return fmt.Sprintf("10.0.0.%d", n+1) }

// formationDiscovery is the discovery of one node.
type formationDiscovery struct {
	f      *formation
	caller int
}

// Discover implements discovery.Discovery.
func (d formationDiscovery) Discover(context.Context) ([]discovery.Target, error) {
	f := d.f
	f.mu.Lock()
	f.calls[d.caller]++
	call := f.calls[d.caller]
	f.mu.Unlock()

	visible := findtest.Everything(formationNodes)
	if time.Since(f.began) < formationDiffers {
		visible = f.view.Visible(f.seed, formationNodes, d.caller, call)
	}
	var targets []discovery.Target
	for n, yes := range visible {
		if yes && time.Since(f.began) >= f.starts[n] {
			t, err := discovery.ParseTarget(formationIP(n) + ":9002")
			if err != nil {
				return nil, err
			}
			targets = append(targets, t)
		}
	}
	return targets, nil
}

// RoundTrip implements http.RoundTripper between management servers.
func (f *formation) RoundTrip(r *http.Request) (*http.Response, error) {
	f.mu.Lock()
	h := f.handlers[r.URL.Host]
	f.mu.Unlock()
	if h == nil {
		return nil, errors.New("connection refused")
	}
	if !wait.Sleep(r.Context(), rand.N(5*time.Millisecond)) {
		return nil, r.Context().Err()
	}
	rec := httptest.NewRecorder()
	h.ServeHTTP(rec, r)
	return rec.Result(), nil
}

// formationJoiner adapts the cluster to bootstrap.
type formationJoiner struct {
	f *formation
	i int
	*node
}

// Form implements bootstrap.Joiner.
func (j formationJoiner) Form(ctx context.Context) error { return j.recordFormed(j.node.Form(ctx)) }

// FormFirst implements bootstrap.firstFormer.
func (j formationJoiner) FormFirst(ctx context.Context) error {
	return j.recordFormed(j.node.FormFirst(ctx))
}

// recordFormed records that this node has formed a cluster, unless err is set.
func (j formationJoiner) recordFormed(err error) error {
	switch {
	case errors.Is(err, ErrClaimed):
		return fmt.Errorf("%w: %w", bootstrap.ErrClaimed, err)
	case err == nil:
		j.f.mu.Lock()
		j.f.formed = append(j.f.formed, j.i)
		j.f.mu.Unlock()
	}
	return err
}

// run starts all nodes, waits until all are in a cluster, and returns how long that took.
func (f *formation) run(change ...func(*Config)) (took time.Duration, err error) {
	f.began = time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), formationWithin)
	defer cancel()
	nodes, errs := make([]*node, formationNodes), make([]error, formationNodes)
	var wg sync.WaitGroup
	for _, i := range f.inOrderOfStart() {
		time.Sleep(time.Until(f.began.Add(f.starts[i])))
		nodes[i] = f.boot(formationIP(i)+":25520", change...)
		wg.Go(func() { errs[i] = f.bootstrap(ctx, i, nodes[i]) })
	}

	wg.Wait()
	took = time.Since(f.began)
	if err := errors.Join(errs...); err != nil {
		return took, err
	}
	return took, f.checkOneCluster(nodes)
}

// inOrderOfStart returns the numbers of the nodes, sorted by start time.
func (f *formation) inOrderOfStart() []int {
	order := make([]int, formationNodes)
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return int(f.starts[a] - f.starts[b]) })
	return order
}

// bootstrap runs the bootstrap of node i until it is in a cluster.
func (f *formation) bootstrap(ctx context.Context, i int, n *node) error {
	management := formationIP(i) + ":9002"
	f.mu.Lock()
	f.handlers[management] = bootstrap.SeedNodesHandler(func() bootstrap.SeedNodes {
		v := n.View()
		return bootstrap.SeedNodes{
			Self:    bootstrap.Contact{ID: n.self.ID, Addr: n.self.Addr, Management: management},
			Cluster: "test", Generation: v.Generation, SeedNodes: bootstrap.SeedsOf(*v),
		}
	})
	f.mu.Unlock()

	b, err := bootstrap.New(bootstrap.Config{
		Node: n.self, Cluster: "test", Management: management, Discovery: formationDiscovery{f, i},
		Settings: f.settings, Transport: f, Logger: testLogger(),
	})
	if err != nil {
		return err
	}
	return b.Run(ctx, formationJoiner{f, i, n})
}

// checkOneCluster returns an error unless exactly one node has formed a cluster and all nodes are
// in it.
func (f *formation) checkOneCluster(nodes []*node) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.formed) != 1 {
		return fmt.Errorf("nodes %v have each formed a cluster, want one", f.formed)
	}

	first := nodes[0].View().Generation
	for i, n := range nodes {
		v := n.View()
		if v.Generation != first {
			return fmt.Errorf("node %d is in generation %d and node 0 in %d", i, v.Generation, first)
		}
		if _, known := v.Find(nodes[f.formed[0]].self.ID); !known {
			return fmt.Errorf("node %d is in a cluster without node %d, which formed one", i, f.formed[0])
		}
	}
	f.await(formationWithin, "all nodes see each other", func() bool { return allUp(nodes...) })
	return nil
}

// Thirty nodes start together, and discovery gives them different answers for 5 s. They form one
// cluster all the same.
func TestInconsistentDiscoveryFormsOneCluster(t *testing.T) {
	slowtest.Skip(t)
	var all, after []time.Duration // since the first start; since answers are the same, beyond the margin
	for seed := range uint64(formationRuns()) {
		ok := t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				f := drawFormation(r, seed)
				took, err := f.run()
				if err != nil {
					t.Fatalf("seed %d, each sees %s, required %d, margin %v: %v", seed, f.view.Name, f.settings.RequiredContactPoints, f.settings.StableMargin, err)
				}
				all, after = append(all, took), append(after, max(0, took-formationDiffers-f.settings.StableMargin))
			})
		})
		if !ok {
			t.Fatalf("the same again: HOLDFAST_FORMATION_RUNS=%d go test ./internal/cluster -run '%s/seed_%d$'", seed+1, t.Name(), seed)
		}
	}

	slices.Sort(all)
	slices.Sort(after)
	t.Logf("%d starts of %d nodes, answers differ for %v: one cluster each time, with all nodes in it after %v (median), %v (worst), which is %v (worst) more than the stable margin from when answers are the same",
		len(all), formationNodes, formationDiffers, all[len(all)/2], all[len(all)-1], after[len(after)-1])
}

// This test shows that the one above can fail. Without the claim row, each half of the nodes
// forms a cluster of its own before it hears of the other half.
func TestWithoutArbiterSameStartFormsTwoClusters(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		f := drawFormation(r, 0)
		f.view = findtest.Views()[0]
		f.settings = bootstrap.Settings{RequiredContactPoints: 2, StableMargin: time.Second}
		_, err := f.run(func(c *Config) { c.Arbiter = nil })
		if err == nil || !strings.Contains(err.Error(), "have each formed a cluster") || len(f.formed) < 2 {
			t.Errorf("got %v, want two clusters", err)
		}
	})
}
