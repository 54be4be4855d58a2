//go:build linux

package lab

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/lab/api"
	"github.com/holdfast-go/holdfast/internal/dev/lab/service"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// Rollout selects how a deployment replaces tasks.
type Rollout int

// The kinds of rollout.
const (
	// AsConfigured uses the service's minimum and maximum percentages.
	AsConfigured Rollout = iota
	// AllAtOnce starts a replacement for every task concurrently, with a minimum of 100% and a maximum of
	// 200%.
	AllAtOnce
	// OneByOne starts one new task at a time.
	OneByOne
)

// Deploy replaces all tasks with a new revision, and returns when the last old task has stopped.
func (l *Lab) Deploy(ctx context.Context, how Rollout) error {
	n, err := l.registerRevision(api.Revision{})
	if err != nil {
		return err
	}
	return l.DeployRevision(ctx, n, how)
}

// Register creates a revision of the task definition with another image or environment. Empty arguments
// keep the previous values.
func (l *Lab) Register(image string, env map[string]string) (int, error) {
	return l.registerRevision(api.Revision{Image: image, Environment: env})
}

// DeployRevision replaces all tasks with a revision, and returns when the last old task has stopped. It
// returns an error if the deployment fails or is superseded.
func (l *Lab) DeployRevision(ctx context.Context, revision int, how Rollout) error {
	u := api.Update{Revision: revision, Force: true}
	l.mu.Lock()
	desired := l.ctl.Config().Desired
	l.mu.Unlock()
	percent := func(minimum, maximum int) { u.MinimumPercent, u.MaximumPercent = &minimum, &maximum }
	switch how {
	case AllAtOnce:
		percent(100, 200)
	case OneByOne:
		// The lowest percent that has room for one more.
		percent(100, (100*(desired+1)+desired-1)/max(desired, 1))
	case AsConfigured:
	}

	if err := (backend{l}).UpdateService(u); err != nil {
		return err
	}
	l.mu.Lock()
	since := l.ctl.Primary().Since
	l.mu.Unlock()
	return wait.Until(ctx, beat, func(context.Context) error { return l.checkReplaced(since) })
}

// checkReplaced returns nil once the deployment has completed and no task of an older deployment remains.
func (l *Lab) checkReplaced(since time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.ctl.Primary()
	switch {
	case d.Since != since:
		return wait.Final(fmt.Errorf("lab: the deployment was superseded: %s", d.Reason))
	case d.State == service.Failed:
		return wait.Final(fmt.Errorf("lab: the deployment failed: %s", d.Reason))
	case d.State != service.Completed:
		return fmt.Errorf("lab: the deployment is %s", d.State)
	}

	for _, t := range l.instances {
		if t.task.Status != service.Stopped && (l.ctl.Old(t.task) || t.task.Leaving) {
			return fmt.Errorf("lab: task %s is %s", shortID(t.task.ID), t.task.Status)
		}
	}
	return nil
}

// Scale sets the desired number of tasks, and returns without waiting for them.
func (l *Lab) Scale(_ context.Context, tasks int) error {
	l.logEvent(event{Event: "scale", Detail: fmt.Sprint(tasks)})
	return backend{l}.UpdateService(api.Update{Desired: &tasks})
}
