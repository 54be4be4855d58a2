//go:build linux

// Package labtarget adapts a lab to the chaos.Target interface. Clients send their requests to the
// lab's load balancer.
package labtarget

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/ecslab/lab"
	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/lab/management"
)

// managementPort of a task.
const managementPort = 9002

// Target is a lab that runs. The embedded lab has most abilities under the same
// names.
type Target struct{ *lab.Lab }

// What a lab can do besides its [task.Faults].
var (
	_ chaos.Target     = (*Target)(nil)
	_ chaos.Stopper    = (*Target)(nil)
	_ chaos.Deployer   = (*Target)(nil)
	_ chaos.Scaler     = (*Target)(nil)
	_ chaos.DiskFiller = (*Target)(nil)
	_ chaos.DNSHolder  = (*Target)(nil)
	_ chaos.Throttler  = (*Target)(nil)
	_ chaos.Reclaimer  = (*Target)(nil)
	_ chaos.Limited    = (*Target)(nil)
)

// New makes a target of a lab, which its owner runs.
func New(l *lab.Lab) *Target {
	return &Target{l}
}

// Name implements [chaos.Target].
func (t *Target) Name() string { return "ecslab" }

// Cannot implements [chaos.Limited].
func (t *Target) Cannot(a chaos.Ability) error {
	if a == chaos.Refusing {
		return errors.New("the nodes of the lab trust refused connections")
	}
	return task.Cannot(a)
}

// Tasks implements [chaos.Target].
func (t *Target) Tasks(ctx context.Context) ([]chaos.Task, error) {
	var all []chaos.Task
	for _, v := range t.Status().Tasks {
		one := chaos.Task{ID: v.ID, Addr: v.Addr, Zone: v.Zone, Revision: v.Revision, State: chaos.Running}
		switch {
		case v.Status == "STOPPED" || !v.Addr.IsValid():
			continue
		case v.Status == "STOPPING" || v.Status == "DEPROVISIONING":
			one.State = chaos.Stopping
		case !v.WasReady:
			one.State = chaos.Starting
		}
		all = append(all, one)
	}

	slices.SortFunc(all, func(a, b chaos.Task) int { return strings.Compare(a.ID, b.ID) })
	leader := t.leader(ctx, all)
	for i := range all {
		all[i].Leader = all[i].ID == leader
	}
	return all, nil
}

// leader is the task that leads, as the first one says that knows of one.
func (t *Target) leader(ctx context.Context, tasks []chaos.Task) string {
	for _, one := range tasks {
		if one.State != chaos.Running {
			continue
		}
		seen, err := management.Members(ctx, netip.AddrPortFrom(one.Addr, managementPort).String())
		if err == nil && seen.Leader != "" {
			id, _, _ := strings.Cut(seen.Leader, ".") // the task's part of a node's id
			return id
		}
	}
	return ""
}

// Endpoints implements [chaos.Target]: the nodes of the load balancer, which takes
// requests as long as it can.
func (t *Target) Endpoints(context.Context) ([]chaos.Endpoint, error) {
	var all []chaos.Endpoint
	for _, a := range t.Lab.Endpoints() {
		all = append(all, chaos.Endpoint{Addr: a.String()})
	}
	if len(all) == 0 {
		return nil, errors.New("labtarget: the load balancer has no node in DNS")
	}
	return all, nil
}

// Cut implements [chaos.Cutter].
func (t *Target) Cut(ctx context.Context, ways ...chaos.Way) error {
	return t.Faults.Cut(ctx, ways...)
}

// Deploy implements [chaos.Deployer].
func (t *Target) Deploy(ctx context.Context, how chaos.Rollout) error {
	switch how {
	case chaos.AllAtOnce:
		return t.Lab.Deploy(ctx, lab.AllAtOnce)
	case chaos.OneByOne:
		return t.Lab.Deploy(ctx, lab.OneByOne)
	}
	return fmt.Errorf("labtarget: there is no rollout %q", how)
}
