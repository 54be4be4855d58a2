//go:build linux

package fleet

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/lab/management"
)

// What can be done to a fleet besides its [task.Faults]. Its nodes are the target's tasks.
var (
	_ chaos.Target     = (*Fleet)(nil)
	_ chaos.Stopper    = (*Fleet)(nil)
	_ chaos.Deployer   = (*Fleet)(nil)
	_ chaos.Scaler     = (*Fleet)(nil)
	_ chaos.DiskFiller = (*Fleet)(nil)
	_ chaos.LogBlocker = (*Fleet)(nil)
	_ chaos.Limited    = (*Fleet)(nil)
)

// Name implements [chaos.Target].
func (f *Fleet) Name() string { return "vpc" }

// Cannot implements [chaos.Limited].
func (f *Fleet) Cannot(a chaos.Ability) error {
	if a == chaos.Disks && f.Config.Store != "" {
		return errors.New("the disk of the store is not one that this run has made")
	}
	return task.Cannot(a)
}

// Tasks implements [chaos.Target].
func (f *Fleet) Tasks(ctx context.Context) ([]chaos.Task, error) {
	live := f.Live()
	seen := make([]management.Cluster, len(live))
	var wg sync.WaitGroup
	for i, n := range live {
		wg.Go(func() {
			seen[i], _ = management.Members(ctx, n.Management()) // others know the leader
			if f.Ready(ctx, n) {
				f.mu.Lock()
				n.wasReady = true
				f.mu.Unlock()
			}
		})
	}

	wg.Wait()
	votes, leader := map[string]int{}, ""
	for _, m := range seen {
		if m.Leader == "" {
			continue
		}
		votes[m.Leader]++
		if votes[m.Leader] > votes[leader] {
			leader = m.Leader
		}
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	var tasks []chaos.Task
	for i, n := range live {
		one := chaos.Task{ID: n.Name, Addr: n.Task.Addr, Zone: n.Task.Zone.Name(), Revision: n.Version, State: chaos.Starting, Leader: leader != "" && seen[i].Self == leader}
		switch {
		case n.stopping:
			one.State = chaos.Stopping
		case n.wasReady:
			one.State = chaos.Running
		}
		tasks = append(tasks, one)
	}
	return tasks, nil
}

// Endpoints implements [chaos.Target].
func (f *Fleet) Endpoints(context.Context) ([]chaos.Endpoint, error) {
	var all []chaos.Endpoint
	for _, n := range f.Live() {
		all = append(all, chaos.Endpoint{Addr: n.API(), Task: n.Name, Health: "http://" + n.Management() + "/ready"})
	}
	return all, nil
}

// Heal implements [chaos.Target].
func (f *Fleet) Heal(ctx context.Context) error {
	err := errors.Join(f.UnblockLogs(ctx), f.Faults.Heal(ctx))
	if f.disk != nil {
		err = errors.Join(err, f.FreeDisk(ctx))
	}
	return err
}

func names(nodes []*Node) []string {
	var all []string
	for _, n := range nodes {
		all = append(all, n.Name)
	}
	return all
}

// nodesByName returns the running nodes with the given names.
func (f *Fleet) nodesByName(names []string) []*Node {
	return slices.DeleteFunc(f.Live(), func(n *Node) bool { return !slices.Contains(names, n.Name) })
}

// BlockLogs implements [chaos.LogBlocker].
func (f *Fleet) BlockLogs(ctx context.Context, names ...string) error {
	var errs []error
	for _, n := range f.nodesByName(names) {
		errs = append(errs, n.BlockLog(ctx))
	}
	return errors.Join(errs...)
}

// UnblockLogs implements [chaos.LogBlocker].
func (f *Fleet) UnblockLogs(context.Context) error {
	for _, n := range f.Live() {
		n.UnblockLog()
	}
	return nil
}

// FillDisk implements [chaos.DiskFiller]: the disk is that of the default store.
func (f *Fleet) FillDisk(context.Context) error { return f.disk.Fill() }

// FreeDisk implements [chaos.DiskFiller].
func (f *Fleet) FreeDisk(context.Context) error { return f.disk.Free() }
