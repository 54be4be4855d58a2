//go:build linux

package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/balancer"
	"github.com/holdfast-go/holdfast/internal/dev/lab/service"
)

// Settled returns nil if the deployment is complete, the desired number of tasks is running and
// receiving connections, and no other task or target remains. Otherwise the error lists the missing
// conditions.
func (l *Lab) Settled(context.Context) error { return l.checkSettled() }

func (l *Lab) checkSettled() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if d := l.ctl.Primary(); d.State != service.Completed || d.Revision == 0 {
		return fmt.Errorf("lab: the deployment of revision %d is %s", d.Revision, d.State)
	}

	running := 0
	routed, left := map[string]balancer.Target{}, map[string]bool{}
	for _, t := range l.group.Targets() {
		routed[t.ID], left[t.ID] = t, true
	}

	var errs []error
	for _, t := range l.instances {
		switch {
		case t.task.Status == service.Stopped:
		case t.task.Leaving || t.task.Status != service.Running:
			errs = append(errs, fmt.Errorf("lab: task %s is %s", shortID(t.task.ID), t.task.Status))
		case t.proc.Killed() || t.proc.Ended():
			errs = append(errs, fmt.Errorf("lab: the process of task %s has exited, but ECS has not noticed yet", shortID(t.task.ID)))
		default:
			running++
			delete(left, t.task.ID)
			if x := routed[t.task.ID]; x.State != balancer.Healthy || !x.Routed {
				errs = append(errs, fmt.Errorf("lab: target %s is %s, new flows %v", shortID(t.task.ID), x.State, x.Routed))
			}
		}
	}

	// The balancer forgets a task that was killed long after the task is gone.
	for id := range left {
		errs = append(errs, fmt.Errorf("lab: target %s is %s, new flows %v, but its task is not in the service", shortID(id), routed[id].State, routed[id].Routed))
	}
	if want := l.ctl.Config().Desired; running != want {
		errs = append(errs, fmt.Errorf("lab: %d of %d tasks are running", running, want))
	}
	return errors.Join(errs...)
}

// Status describes the state of a lab.
type Status struct {
	Service    string             `json:"service"`
	Cluster    string             `json:"cluster"`
	Waits      string             `json:"waits"`
	Desired    int                `json:"desired"`
	Deployment service.Deployment `json:"deployment"`
	Tasks      []TaskStatus       `json:"tasks"`
	Endpoints  []netip.AddrPort   `json:"endpoints"`
	Resolver   netip.Addr         `json:"resolver"`
	Name       string             `json:"name"` // of the load balancer in DNS
	Settled    string             `json:"settled"`
	Logs       string             `json:"logs"`
	// Asked counts the requests for each API action.
	Asked map[string]int `json:"asked"`
}

// TaskStatus describes the state of a task.
type TaskStatus struct {
	ID        string         `json:"id"`
	Addr      netip.Addr     `json:"addr"`
	Zone      string         `json:"zone"`
	Revision  int            `json:"revision"`
	Status    service.Status `json:"status"`
	Container service.Health `json:"container"`
	Target    balancer.State `json:"target"`
	// Flows reports whether the task receives new connections. WasReady reports whether it has ever passed
	// the load balancer's health check.
	Flows    bool   `json:"flows"`
	WasReady bool   `json:"wasReady"`
	Process  int    `json:"process,omitempty"`
	Exit     *int   `json:"exit,omitempty"`
	Reason   string `json:"reason,omitempty"`
}

// Status returns the state of the lab, with its tasks in the order in which they started.
func (l *Lab) Status() Status {
	settled := "yes"
	if err := l.checkSettled(); err != nil {
		settled = err.Error()
	}
	s := Status{
		Service: l.cfg.Stack.Service.ServiceName, Cluster: l.cfg.Stack.Cluster, Waits: l.cfg.Waits(), Endpoints: l.Endpoints(),
		Resolver: vpc.Resolver(), Name: l.cfg.balancerName(), Settled: settled, Logs: l.cfg.Logs, Asked: l.api.Asked(),
	}
	l.mu.Lock()
	defer l.mu.Unlock()

	s.Desired, s.Deployment = l.ctl.Config().Desired, l.ctl.Primary()
	routed := map[string]bool{}
	for _, t := range l.group.Targets() {
		routed[t.ID] = t.Routed
	}

	for _, t := range l.instances {
		v := TaskStatus{
			ID: t.task.ID, Zone: vpc.Zone(t.task.Zone).Name(), Revision: t.task.Revision, Status: t.task.Status, Container: t.task.Container,
			Target: l.group.State(t.task.ID), Flows: routed[t.task.ID], WasReady: t.wasReady, Exit: t.exit, Reason: t.reason,
		}
		if t.place != nil {
			v.Addr = t.place.Addr
		}
		if t.proc != nil {
			v.Process = t.proc.PID()
		}
		s.Tasks = append(s.Tasks, v)
	}
	return s
}
