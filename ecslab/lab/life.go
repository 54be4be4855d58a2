//go:build linux

package lab

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"path/filepath"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/agent"
	"github.com/holdfast-go/holdfast/internal/dev/lab/api"
	"github.com/holdfast-go/holdfast/internal/dev/lab/service"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// instance is a task of the service. All but the fields that never change is
// guarded by the lab's mutex.
type instance struct {
	stop chan stopOrder // at most one

	task      service.Task
	place     *vpc.Task
	proc      *task.Process
	revision  api.Revision
	created   time.Time
	stopped   time.Time
	protected time.Time
	reason    string
	code      string
	exit      *int
	wasReady  bool // it was healthy for the load balancer once
	// sessions holds the commands of ECS Exec by token. It is nil until the agent has connected.
	sessions map[string]string
}

// stopOrder is why and how a task is to stop.
type stopOrder struct {
	// drain: it is taken from the load balancer first, and its delay waited for.
	drain        bool
	failed       bool
	reason, code string
}

// launch starts a task's life.
func (l *Lab) launch(ctx context.Context, a service.Action) {
	id := make([]byte, 16)
	_, _ = rand.Read(id) // never fails
	order := 1
	if n := len(l.instances); n > 0 {
		order = l.instances[n-1].task.Order + 1
	}

	t := &instance{
		stop: make(chan stopOrder, 1), created: time.Now(), revision: l.revisions[a.Revision-1],
		task: service.Task{
			ID: hex.EncodeToString(id), Revision: a.Revision, Zone: a.Zone, Order: order, Status: service.Provisioning,
			Container: service.Unknown, Target: service.Unknown,
		},
	}
	l.instances = append(l.instances, t)
	l.logEvent(event{Event: "task", Task: t.task.ID, Zone: vpc.Zone(a.Zone).Name(), Detail: fmt.Sprintf("%s revision %d: %s", service.Provisioning, a.Revision, a.Reason)})
	l.tasks.Go(func() { l.runLifecycle(ctx, t) })
}

// requestStop tells a task to stop. What was ordered first holds.
func (l *Lab) requestStop(t *instance, o stopOrder) {
	select {
	case t.stop <- o:
		t.task.Leaving = true
		t.reason, t.code = o.reason, o.code
		t.task.Failed = o.failed
	default:
	}
}

// setStatus changes the status of a task.
func (l *Lab) setStatus(t *instance, s service.Status, detail string) {
	l.mu.Lock()
	t.task.Status = s
	if s == service.Running {
		t.task.Since = time.Now()
	}
	e := event{Event: "task", Task: t.task.ID, Zone: vpc.Zone(t.task.Zone).Name(), Detail: string(s)}
	l.mu.Unlock()
	if detail != "" {
		e.Detail += ": " + detail
	}
	l.logEvent(e)
	l.wake.Notify()
}

// runLifecycle is the life of a task.
func (l *Lab) runLifecycle(ctx context.Context, t *instance) {
	server, err := l.start(ctx, t)
	if err != nil {
		l.mu.Lock()
		t.task.Leaving, t.task.Failed = true, true
		t.reason, t.code = "CannotStartContainerError: "+err.Error(), "TaskFailedToStart"
		l.mu.Unlock()
		l.log.WarnContext(ctx, "task failed to start", slog.Any("err", err))
		l.cleanUpTask(ctx, t, server)
		return
	}

	checks, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { l.checkContainer(checks, t) })
	wg.Go(func() { l.watchPauses(checks, t) })
	for _, n := range l.nodes {
		wg.Go(func() { l.checkTarget(checks, t, n) })
	}

	l.serve(ctx, t)
	cancel()
	wg.Wait()
	l.cleanUpTask(ctx, t, server)
}

// start makes what a task needs, and its process.
func (l *Lab) start(ctx context.Context, t *instance) (*http.Server, error) {
	place, err := l.net.AddTask(ctx, vpc.Zone(t.task.Zone))
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	t.place = place
	l.mu.Unlock()
	if err := place.AddAddress(ctx, agent.Address()); err != nil {
		return nil, err
	}

	listener, err := place.Listen(ctx, "tcp", netip.AddrPortFrom(agent.Address(), 80).String())
	if err != nil {
		return nil, err
	}
	server := &http.Server{Handler: agent.Handler(platform{l, t}), ReadHeaderTimeout: 10 * time.Second}
	l.tasks.Go(func() { _ = server.Serve(listener) }) // until bury closes it
	l.setStatus(t, service.Pending, "")
	l.mu.Lock()
	cfg := l.container(t)
	l.mu.Unlock()

	proc, err := task.Launch(cfg, place)
	if err != nil {
		return server, err
	}
	l.mu.Lock()
	t.proc = proc
	l.group.Register(time.Now(), t.task.ID, place.Addr, t.task.Zone)
	l.mu.Unlock()

	l.setStatus(t, service.Activating, place.Addr.String())
	l.setStatus(t, service.Running, fmt.Sprintf("process %d", proc.PID()))
	return server, nil
}

// container is the configuration of a task's process.
func (l *Lab) container(t *instance) task.Config {
	c := l.cfg.Stack.Container()
	env := maps.Clone(t.revision.Environment)
	for _, s := range c.Secrets { // they are read when a task starts
		if _, overridden := l.cfg.Env[s.Name]; !overridden {
			env[s.Name] = l.parameters[s.ValueFrom]
		}
	}

	maps.Copy(env, l.describe(t).Environment())
	env["AWS_ENDPOINT_URL"] = "http://" + l.cfg.apiName()
	var volumes []string
	for _, m := range c.MountPoints {
		volumes = append(volumes, m.ContainerPath)
	}

	return task.Config{
		Name: t.task.ID, Image: l.images[t.revision.Image], Entrypoint: c.EntryPoint, Command: c.Command, User: c.User, Env: env, Volumes: volumes,
		ReadOnly: bool(c.ReadonlyRootFilesystem), Disk: l.cfg.Disk, Mounts: []string{storeDir()}, Log: filepath.Join(l.cfg.Logs, t.task.ID+".log"), Faults: l.Faults,
		Init: bool(c.LinuxParameters.InitProcessEnabled),
	}
}

// serve waits until a task is to stop, or has, and stops it in ECS's order.
func (l *Lab) serve(ctx context.Context, t *instance) {
	select {
	case <-t.proc.Done():
		l.onProcessExit(ctx, t)
	case o := <-t.stop:
		l.stop(ctx, t, o)
	case <-ctx.Done():
	}
	_ = t.proc.Stop(ctx, 0) // also when ctx has ended
}

// onProcessExit handles a process that exits without being asked to. ECS notices the exit after a delay.
func (l *Lab) onProcessExit(ctx context.Context, t *instance) {
	l.logEvent(event{Event: "exit", Task: t.task.ID, Detail: fmt.Sprintf("code %d, unasked", t.proc.ExitCode())})
	wait.Sleep(ctx, l.cfg.Notice)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !t.task.Leaving {
		t.reason, t.code = "Essential container in task exited", "EssentialContainerExited"
		t.task.Failed = true
	}
	t.task.Leaving = true
	l.group.Deregister(time.Now(), t.task.ID)
}

func (l *Lab) stop(ctx context.Context, t *instance, o stopOrder) {
	if o.drain {
		l.mu.Lock()
		l.group.Deregister(time.Now(), t.task.ID)
		l.mu.Unlock()
		l.setStatus(t, service.Deactivating, o.reason)
		draining, cancel := context.WithTimeout(ctx, l.cfg.balancerSettings().DeregistrationDelay)
		select {
		case <-draining.Done():
		case <-t.proc.Done():
		}
		cancel()
	}

	l.setStatus(t, service.Stopping, o.reason)
	if err := t.proc.Stop(ctx, l.cfg.Stack.Container().Stop()); err != nil {
		l.logEvent(event{Event: "SIGKILL", Task: t.task.ID, Detail: err.Error()})
	}
	l.logEvent(event{Event: "exit", Task: t.task.ID, Detail: fmt.Sprintf("code %d", t.proc.ExitCode())})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.group.Deregister(time.Now(), t.task.ID)
}

// buryWithin bounds the cleaning up.
const buryWithin = 30 * time.Second

// cleanUpTask takes away what a task had. Its address goes with it: who still sends to it
// hears nothing.
func (l *Lab) cleanUpTask(ctx context.Context, t *instance, server *http.Server) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), buryWithin)
	defer cancel()
	l.setStatus(t, service.Deprovisioning, "")
	var errs []error
	if server != nil {
		errs = append(errs, server.Close())
	}
	if t.place != nil {
		errs = append(errs, l.net.RemoveTask(ctx, t.place))
	}
	if err := errors.Join(errs...); err != nil {
		l.log.WarnContext(ctx, "cleaning up a task", slog.Any("err", err))
	}

	l.mu.Lock()
	if t.place != nil {
		l.group.Deregister(time.Now(), t.task.ID)
		l.group.Ended(t.place.Addr)
	}

	t.stopped = time.Now()
	if t.proc != nil {
		code := t.proc.ExitCode()
		t.exit = &code
	}

	reason := t.reason
	l.event(t.stopped, "task "+t.task.ID+" has stopped: "+reason)
	l.mu.Unlock()
	l.setStatus(t, service.Stopped, reason)
}
