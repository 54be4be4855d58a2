//go:build linux

package fleet

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// controlEvery is how often nodes that have ended are replaced.
	controlEvery = 200 * time.Millisecond
	// keepEnded is how many nodes that have ended keep their address, which goes on to
	// refuse connections.
	keepEnded = 60
	// stopTimeout is how long a node that is told to stop may take.
	stopTimeout = 120 * time.Second
)

// Run starts the nodes and replaces those that end, until ctx ends; then it kills
// all.
func (f *Fleet) Run(ctx context.Context) error {
	err := f.Launch(ctx)
	for err == nil && wait.Sleep(ctx, controlEvery) {
		err = f.refill(ctx)
	}
	if ctx.Err() != nil {
		err = nil
	}
	return errors.Join(err, f.Destroy(context.WithoutCancel(ctx)))
}

// desiredCount is how many nodes there are to be.
func (f *Fleet) desiredCount() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.wanted
}

// refill starts a node for each that is missing.
func (f *Fleet) refill(ctx context.Context) error {
	f.control.Lock()
	defer f.control.Unlock()
	for n := len(f.Serving()); n < f.desiredCount(); n++ {
		if err := f.startInSmallestZone(ctx); err != nil {
			return err
		}
	}
	return f.Forget(ctx, keepEnded)
}

// startInSmallestZone starts a node in the zone that has the fewest. f.control is held.
func (f *Fleet) startInSmallestZone(ctx context.Context) error {
	used := make([]int, vpc.Zones)
	for _, n := range f.Serving() {
		used[n.Task.Zone-1]++
	}
	_, err := f.Add(ctx, vpc.Zone(slices.Index(used, slices.Min(used))+1))
	return err
}

// Stop implements [chaos.Stopper]: it returns when the nodes have ended.
func (f *Fleet) Stop(ctx context.Context, names ...string) error {
	nodes := f.nodesByName(names)
	f.mu.Lock()
	for _, n := range nodes {
		n.stopping = true
	}
	f.mu.Unlock()

	var stopping sync.WaitGroup
	for _, n := range nodes {
		stopping.Go(func() {
			if err := n.Stop(ctx, stopTimeout); err != nil {
				f.log.WarnContext(ctx, "a node has not stopped in time", slog.Any("error", err))
			}
		})
	}
	stopping.Wait()
	return context.Cause(ctx)
}

// Deploy implements [chaos.Deployer]. It has no deadline, as ECS has none: while no new
// node becomes ready, the old ones go on.
func (f *Fleet) Deploy(ctx context.Context, how chaos.Rollout) error {
	f.control.Lock()
	f.Version++
	version := f.Version
	f.control.Unlock()
	wanted := f.desiredCount()
	batch := wanted
	if how == chaos.OneByOne {
		batch = 1
	}

	for have := min(batch, wanted); ; have = min(have+batch, wanted) {
		if err := f.newNodes(ctx, version, have); err != nil {
			return err
		}
		serving := f.Serving()
		old := slices.DeleteFunc(slices.Clone(serving), func(n *Node) bool { return n.Version >= version })
		surplus := min(max(0, len(serving)-wanted), len(old))
		if err := f.Stop(ctx, names(old[:surplus])...); err != nil {
			return err
		}
		if surplus == len(old) && have == wanted {
			return nil
		}
	}
}

// newNodes waits until so many nodes of a version are ready, and starts those that
// are missing.
func (f *Fleet) newNodes(ctx context.Context, version, want int) error {
	for {
		f.control.Lock()
		of := slices.DeleteFunc(f.Serving(), func(n *Node) bool { return n.Version < version })
		var err error
		for n := len(of); n < want && err == nil; n++ {
			err = f.startInSmallestZone(ctx)
		}
		f.control.Unlock()
		if err != nil {
			return err
		}
		if len(slices.DeleteFunc(of, func(n *Node) bool { return !f.Ready(ctx, n) })) >= want {
			return nil
		}
		if !wait.Sleep(ctx, controlEvery) {
			return context.Cause(ctx)
		}
	}
}

// Scale implements [chaos.Scaler]: it returns when as many nodes are ready, and those
// that are too many have stopped.
func (f *Fleet) Scale(ctx context.Context, nodes int) error {
	f.mu.Lock()
	f.wanted = nodes
	f.mu.Unlock()
	if serving := f.Serving(); len(serving) > nodes {
		return f.Stop(ctx, names(serving[nodes:])...)
	}
	return f.newNodes(ctx, 0, nodes)
}

// Repair heals the network, replaces nodes that have ended, and waits until the cluster is whole.
func (f *Fleet) Repair(ctx context.Context) error {
	if err := f.net.Heal(ctx); err != nil {
		return err
	}
	return f.Settle(ctx)
}

// Settle waits until the cluster is whole; it replaces nodes that end.
func (f *Fleet) Settle(ctx context.Context) error {
	err := Until(ctx, SettleWithin, func(ctx context.Context) error {
		if len(f.Live()) == 0 {
			return wait.Final(errors.New("all nodes have ended: their logs say why"))
		}
		if err := f.refill(ctx); err != nil {
			return err
		}
		return f.Settled(ctx)
	})
	if err != nil {
		return fmt.Errorf("cluster %s has not settled: %w", f.Config.Name, err)
	}
	return nil
}

// Until polls until check returns nil or a [wait.Final] error, at most for within.
func Until(ctx context.Context, within time.Duration, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, within, fmt.Errorf("not within %v", within))
	defer cancel()
	return wait.Until(ctx, 100*time.Millisecond, check)
}
