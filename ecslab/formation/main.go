//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/findtest"
)

type options struct {
	runs, nodes    int
	margin, differ time.Duration
	within         time.Duration
	withoutClaim   bool
	seed           uint64
}

func main() {
	var o options
	flag.IntVar(&o.runs, "runs", 20, "how often all nodes are started")
	flag.IntVar(&o.nodes, "nodes", 30, "nodes of a start")
	flag.DurationVar(&o.differ, "differ", 5*time.Second, "how long discovery answers each node something else")
	flag.DurationVar(&o.margin, "stable-margin", 5*time.Second, "stable margin of the nodes")
	flag.DurationVar(&o.within, "within", 2*time.Minute, "time for a start, for busy machines")
	flag.BoolVar(&o.withoutClaim, "without-claim", false, "instead: each node has a store of its own, so that all but one are refused when all nodes are required, and two clusters form when two are")
	flag.Uint64Var(&o.seed, "seed", rand.Uint64N(1_000_000), "of what the nodes are told")
	fleet.Main(".bin/formation-logs", o.check, o.measure)
}

func (o *options) check() error {
	if o.runs < 1 || o.nodes < 2 || o.margin <= 0 || o.differ < 0 {
		return errors.New("-runs must be at least 1, -nodes 2, -stable-margin positive and -differ not negative")
	}
	return nil
}

// lab is what all starts share.
type lab struct {
	options

	net      *vpc.VPC
	shared   fleet.Config
	endpoint *endpoint
}

func (o *options) measure(ctx context.Context, network *vpc.VPC, cfg fleet.Config) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", network.Own().String()+":0")
	if err != nil {
		return err
	}
	l := &lab{options: *o, net: network, shared: cfg, endpoint: &endpoint{}}
	server := &http.Server{Handler: l.endpoint, ReadHeaderTimeout: 10 * time.Second}
	go func() { _ = server.Serve(listener) }() // ends with the program
	l.shared.Env = []string{"AWS_ENDPOINT_URL=http://" + listener.Addr().String(), "AWS_REGION=lab-1", "AWS_ACCESS_KEY_ID=lab", "AWS_SECRET_ACCESS_KEY=lab"}
	if o.withoutClaim {
		return l.blindToClaims(ctx)
	}
	return l.runAll(ctx)
}

// runAll runs all starts and prints how long they took.
func (l *lab) runAll(ctx context.Context) error {
	views := findtest.Views()
	required := []int{2, max(2, l.nodes/3), l.nodes}
	var took, beyond []time.Duration
	for i := range l.runs {
		p := plan{
			name: fmt.Sprintf("start%02d", i+1), nodes: l.nodes, required: required[i%len(required)], margin: l.margin, differ: l.differ,
			view: views[(l.seed+uint64(i))%uint64(len(views))], seed: l.seed + uint64(i),
		}
		t, err := l.runOnce(ctx, p)
		if err != nil {
			return fmt.Errorf("start %d (-seed %d), %d required, each sees %s: %w", i+1, l.seed, p.required, p.view.Name, err)
		}
		took, beyond = append(took, t), append(beyond, max(0, t-l.differ-l.margin))
		fmt.Printf("start %2d: one cluster of %d after %v; %d required, each sees %s\n", i+1, l.nodes, t.Round(10*time.Millisecond), p.required, p.view.Name)
	}

	slices.Sort(took)
	slices.Sort(beyond)
	middle, last := len(took)/2, len(took)-1
	fmt.Printf("\n%d starts of %d nodes, answers differ for %v: one cluster each time\n  everybody in it after          median %v, worst %v\n  beyond %v + the margin of %v  median %v, worst %v (aim: 3s)\n",
		len(took), l.nodes, l.differ, took[middle].Round(10*time.Millisecond), took[last].Round(10*time.Millisecond),
		l.differ, l.margin, beyond[middle].Round(10*time.Millisecond), beyond[last].Round(10*time.Millisecond))
	return nil
}

// blindToClaims shows what protects nodes that have no claim in common, and that two
// clusters are seen when nothing does.
func (l *lab) blindToClaims(ctx context.Context) error {
	halves := findtest.Views()[0]
	p := plan{name: "all", nodes: l.nodes, required: l.nodes, margin: l.margin, differ: l.differ, view: halves, seed: l.seed, ownStores: true}
	took, err := l.runOnce(ctx, p)
	if err != nil {
		return fmt.Errorf("no claim, all %d nodes required: %w", l.nodes, err)
	}

	fmt.Printf("no claim, all %d nodes required: one node has formed, and the others, with other stores, were refused after %v\n", l.nodes, took.Round(10*time.Millisecond))
	// Answers that differ to the end: however slow the machine is, each half is complete.
	p.name, p.required, p.margin, p.differ = "two", 2, min(l.margin, l.differ/3), l.within
	_, err = l.runOnce(ctx, p)
	var split *splitError
	switch {
	case errors.As(err, &split) && split.clusters >= 2:
	case err != nil:
		return fmt.Errorf("no claim, two nodes required: two clusters should have been seen: %w", err)
	default:
		return errors.New("no claim, two nodes required: one cluster was seen, where two should have been")
	}
	fmt.Printf("no claim, two nodes required: %v, as it must be seen\n", split)
	return nil
}

// runOnce is one start from nothing to its end.
func (l *lab) runOnce(ctx context.Context, p plan) (took time.Duration, err error) {
	s := &start{plan: p, inside: map[string]time.Time{}}
	cfg := l.shared
	cfg.Name, cfg.Nodes, cfg.OwnStores, cfg.Heard = p.name, p.nodes, p.ownStores, s.onLogEntry
	cfg.Discovery = "ecs:" + ecsCluster + "/" + ecsService
	cfg.Args = []string{fmt.Sprintf("--required-contact-points=%d", p.required), "--stable-margin=" + p.margin.String()}
	s.Fleet = fleet.New(l.net, slog.New(slog.DiscardHandler), cfg)
	defer func() { err = errors.Join(err, s.Destroy(context.WithoutCancel(ctx))) }()
	if s.nodes, err = s.Place(ctx); err != nil {
		return 0, err
	}

	var addrs []string
	for _, n := range slices.SortedFunc(slices.Values(s.nodes), func(a, b *fleet.Node) int { return a.Task.Addr.Compare(b.Task.Addr) }) {
		addrs = append(addrs, n.Task.Addr.String())
	}
	began := time.Now()
	l.endpoint.reset(addrs, p.view, p.seed, began.Add(p.differ))
	if err := s.Launch(ctx); err != nil {
		return 0, err
	}

	last, err := s.awaitAllJoined(ctx, l.within)
	if err != nil {
		return 0, err
	}
	if l.endpoint.listCount() < p.nodes {
		return 0, fmt.Errorf("only %d questions reached the endpoint: the nodes did not use it", l.endpoint.listCount())
	}
	return last.Sub(began), s.awaitOneCluster(ctx, l.within)
}
