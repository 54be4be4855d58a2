//go:build linux

package lab

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/agent"
	"github.com/holdfast-go/holdfast/internal/dev/lab/api"
	"github.com/holdfast-go/holdfast/internal/dev/lab/service"
)

// write sets values of files below a directory.
func write(dir string, values map[string]string) error {
	var errs []error
	for name, v := range values {
		errs = append(errs, os.WriteFile(filepath.Join(dir, name), []byte(v), 0))
	}
	return errors.Join(errs...)
}

// platform is what a task's agent asks.
type platform struct {
	lab  *Lab
	task *instance
}

// Describe implements [agent.Platform].
func (p platform) Describe() agent.Task {
	p.lab.mu.Lock()
	defer p.lab.mu.Unlock()
	return p.lab.describe(p.task)
}

// Usage implements [agent.Platform].
func (p platform) Usage() (cpu time.Duration, memory int64) {
	p.lab.mu.Lock()
	proc := p.task.proc
	p.lab.mu.Unlock()
	if proc == nil {
		return 0, 0
	}
	return proc.Usage()
}

// Protect implements [agent.Platform].
func (p platform) Protect(until time.Time) error {
	if action := "ecs:UpdateTaskProtection"; !p.lab.cfg.Stack.Allows(action) {
		return fmt.Errorf("lab: the role of the tasks does not allow %s", action)
	}
	return backend{p.lab}.Protect(p.task.task.ID, until)
}

// Protected implements [agent.Platform].
func (p platform) Protected() time.Time {
	p.lab.mu.Lock()
	defer p.lab.mu.Unlock()
	return p.task.protected
}

func (l *Lab) describe(t *instance) agent.Task {
	s := l.cfg.Stack
	desired := "RUNNING"
	if t.task.Leaving {
		desired = "STOPPED"
	}

	var started time.Time
	if t.proc != nil {
		started = t.task.Since
	}
	gateway := vpc.Zone(t.task.Zone).Prefix().Addr().Next()
	family, revision := s.Task.Version(t.task.Revision)
	return agent.Task{
		Region: s.Input.Region, Account: s.Input.Account, Cluster: s.Cluster, Service: s.Service.ServiceName, Family: family,
		ID: t.task.ID, Zone: vpc.Zone(t.task.Zone).Name(), Container: s.Container().Name, Image: t.revision.Image, Revision: revision,
		Addr: t.place.Addr, Gateway: gateway, Resolver: vpc.Resolver(), CPU: s.Task.CPU, Memory: s.Task.Memory,
		KnownStatus: string(t.task.Status), DesiredStatus: desired, Health: string(t.task.Container), Created: t.created, Started: started, Spot: l.cfg.usesSpot(),
		FaultInjection: bool(s.Task.EnableFaultInjection),
	}
}

// backend is the lab for its API.
type backend struct{ lab *Lab }

// Snapshot implements [api.Backend].
func (b backend) Snapshot(age time.Duration) *api.Snapshot {
	b.lab.mu.Lock()
	defer b.lab.mu.Unlock()
	if age <= 0 {
		return b.lab.snapshot()
	}
	if s := b.lab.history.at(time.Now().Add(-age)); s != nil {
		return s
	}
	return b.lab.snapshot()
}

// StopTask implements [api.Backend]: SIGTERM at once, without deregistration.
func (b backend) StopTask(id, reason string) error {
	b.lab.mu.Lock()
	defer b.lab.mu.Unlock()
	t := b.lab.findTask(id)
	if t == nil {
		return fmt.Errorf("lab: there is no task %s", id)
	}
	if reason == "" {
		reason = "Task stopped by user"
	}
	b.lab.requestStop(t, stopOrder{reason: reason, code: "UserInitiated"})
	b.lab.wake.Notify()
	return nil
}

// UpdateService implements [api.Backend].
func (b backend) UpdateService(u api.Update) error {
	b.lab.mu.Lock()
	defer b.lab.mu.Unlock()
	c := b.lab.ctl
	cfg := c.Config()
	if u.Desired != nil {
		cfg.Desired = *u.Desired
	}
	if u.MinimumPercent != nil {
		cfg.MinimumPercent = *u.MinimumPercent
	}
	if u.MaximumPercent != nil {
		cfg.MaximumPercent = *u.MaximumPercent
	}
	if err := c.Change(cfg); err != nil {
		return err
	}

	revision := c.Primary().Revision
	if u.Revision != 0 {
		revision = u.Revision
	}
	if revision > len(b.lab.revisions) {
		return fmt.Errorf("lab: there is no revision %d", revision)
	}
	if u.Force || revision != c.Primary().Revision {
		c.Deploy(revision, time.Now(), "updated")
		b.lab.noteDeployment(time.Now()) // the response must have the new deployment's ID
	}
	b.lab.wake.Notify()
	return nil
}

// Register implements [api.Backend].
func (b backend) Register(r api.Revision) (int, error) { return b.lab.registerRevision(r) }

// Protect implements [api.Backend].
func (b backend) Protect(id string, until time.Time) error {
	b.lab.mu.Lock()
	defer b.lab.mu.Unlock()
	t := b.lab.findTask(id)
	if t == nil || t.task.Leaving {
		return fmt.Errorf("lab: task %s is not running", id)
	}
	if t.protected.IsZero() != until.IsZero() {
		b.lab.logEvent(event{Event: "protection", Task: id, Detail: fmt.Sprint(!until.IsZero())})
	}
	t.protected = until
	return nil
}

// snapshot is what the API may tell now.
func (l *Lab) snapshot() *api.Snapshot {
	s := l.cfg.Stack
	c := l.ctl.Config()
	out := &api.Snapshot{
		Region: s.Input.Region, Account: s.Input.Account, Cluster: s.Cluster, Revisions: slices.Clone(l.revisions), Parameters: maps.Clone(l.parameters),
		Service: api.Service{
			Name: s.Service.ServiceName, Family: s.Task.Family, Desired: c.Desired, MinimumPercent: c.MinimumPercent, MaximumPercent: c.MaximumPercent,
			Breaker: c.Breaker, Rollback: c.Rollback, Grace: c.Grace, Events: slices.Clone(l.events), Tags: l.cfg.Tags, Deployments: l.deployments(),
			Exec: bool(s.Service.EnableExecuteCommand),
		},
	}
	for _, t := range l.instances {
		if t.place == nil {
			continue // it has no address yet
		}
		v := api.Task{
			ID: t.task.ID, Zone: vpc.Zone(t.task.Zone).Name(), Container: s.Container().Name, Addr: t.place.Addr, Revision: t.task.Revision,
			LastStatus: string(t.task.Status), DesiredStatus: "RUNNING", Health: string(t.task.Container), StoppedReason: t.reason, StopCode: t.code,
			ExitCode: t.exit, Created: t.created, Started: t.task.Since, Stopped: t.stopped, Spot: l.cfg.usesSpot(), Protected: t.protected,
			ExecAgent: l.describeExecAgent(t),
		}
		if t.task.Leaving {
			v.DesiredStatus = "STOPPED"
		}
		out.Tasks = append(out.Tasks, v)
	}
	return out
}

// deployments are the current one, and those whose tasks it replaces.
func (l *Lab) deployments() []api.Deployment {
	d := l.ctl.Primary()
	all := []api.Deployment{{
		ID: fmt.Sprintf("ecs-svc/%d", l.deployed), Revision: d.Revision, Rollout: string(d.State), Reason: d.Reason, Primary: true,
		Desired: l.ctl.Config().Desired, Failed: d.Failed, Since: d.Since,
	}}
	older := map[int]int{}
	for _, t := range l.instances {
		if t.task.Leaving {
			continue
		}
		i := 0
		if l.ctl.Old(t.task) {
			var ok bool
			i, ok = older[t.task.Revision]
			if !ok {
				i = len(all)
				older[t.task.Revision] = i
				all = append(all, api.Deployment{ID: fmt.Sprintf("ecs-svc/old-%d", t.task.Revision), Revision: t.task.Revision, Rollout: "COMPLETED"})
			}
		}

		if t.task.Status == service.Running {
			all[i].Running++
		} else {
			all[i].Pending++
		}
	}
	return all
}

// shortID is a task's id for people.
func shortID(id string) string { return strings.ToLower(id[:min(8, len(id))]) }
