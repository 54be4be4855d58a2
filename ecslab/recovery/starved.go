//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// share of a CPU that each node has in the starved run: the least that Fargate
	// sells.
	share = 0.25
	// starvedFor is how long no leader may change.
	starvedFor = 60 * time.Second
	// starvedLoad is deposits a second.
	starvedLoad = 50
)

// burn uses a CPU until it is killed.
func burn() {
	runtime.GOMAXPROCS(1)
	for {
		runtime.Gosched()
	}
}

// starve runs five nodes with a quarter of a CPU each, of which another process
// burns as much as it gets beside them, and counts changes of the leader.
func (l *lab) starve(ctx context.Context) error {
	cfg := l.nodes
	cfg.Name, cfg.Nodes, cfg.Quota = "starved", 5, share
	f := fleet.New(l.net, l.log, cfg)
	err := f.Form(ctx)
	if err == nil {
		err = l.starveFleet(ctx, f)
	}
	return errors.Join(err, f.Destroy(context.WithoutCancel(ctx)))
}

// starveFleet runs a CPU burner in each node's cgroup under load, and returns an error if the leader changes.
func (l *lab) starveFleet(ctx context.Context, f *fleet.Fleet) error {
	burning, stop := context.WithCancel(ctx)
	var burners sync.WaitGroup
	defer burners.Wait()
	defer stop()

	ended := make(chan error, f.Config.Nodes)
	for _, n := range f.Live() {
		b := exec.CommandContext(burning, "/proc/self/exe", "-burn")
		if err := n.Task.Start(b); err != nil {
			return err
		}
		burners.Go(func() { ended <- b.Wait() })
		if err := n.CPU.Add(b.Process.Pid); err != nil {
			return err
		}
	}

	load, err := startLoad(ctx, f, starvedLoad)
	if err != nil {
		return err
	}
	defer load.end()
	if !wait.Sleep(ctx, restFor) {
		return ctx.Err()
	}

	before, err := usage(f)
	if err != nil {
		return err
	}
	leader, err := f.Leader(ctx)
	if err != nil {
		return err
	}

	l.log.InfoContext(ctx, "starving", slog.String("leader", leader.Name), slog.Duration("for", starvedFor))
	began := time.Now()
	if !wait.Sleep(ctx, starvedFor) {
		return ctx.Err()
	}

	changes, gap := f.Leaders(began), longestGap(load.since(began))
	after, err := usage(f)
	if err != nil {
		return err
	}

	least := 1.0
	for i := range after {
		least = min(least, float64(after[i].throttled-before[i].throttled)/float64(max(1, after[i].all-before[i].all)))
	}
	all := load.since(began)
	took := latencies(all)
	fmt.Printf("\n%d nodes with %v CPU each, held back in at least %.0f %% of all periods, %d deposits/s for %v:\n  leader changes          %d (must be 0)\n  longest gap in commits  %v\n  deposits                median %v, p99 %v, worst %v; %d of %d failed: %v\n",
		len(after), share, 100*least, starvedLoad, starvedFor, changes, round(gap), round(report.Quantile(took, .5)), round(report.Quantile(took, .99)), round(report.Quantile(took, 1)), len(all)-len(took), len(all), failures(all))

	// A node that is not held back gets less than its share: the machine is busy.
	select {
	case err := <-ended:
		return fmt.Errorf("a node was not starved: what burns its share has ended: %w", err)
	default:
	}

	if changes > 0 {
		return fmt.Errorf("the leader changed %d times in %v", changes, starvedFor)
	}
	return nil
}

type periods struct{ all, throttled int }

// usage of the CPU by each node's cgroup.
func usage(f *fleet.Fleet) ([]periods, error) {
	var found []periods
	for _, n := range slices.Clone(f.Live()) {
		all, throttled, err := n.CPU.Periods()
		if err != nil {
			return nil, err
		}
		found = append(found, periods{all, throttled})
	}
	return found, nil
}
