//go:build linux && ecslab

package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/lab/balancer"
	"github.com/holdfast-go/holdfast/internal/dev/lab/management"
	"github.com/holdfast-go/holdfast/internal/dev/lab/service"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// running are the tasks that run and are not about to stop.
func running(l *Lab) []TaskStatus {
	var all []TaskStatus
	for _, v := range l.Status().Tasks {
		if v.Status == service.Running {
			all = append(all, v)
		}
	}
	return all
}

// scale changes the number of tasks and waits until the service is whole, or gone.
func scale(t *testing.T, l *Lab, n int) {
	t.Helper()
	if err := l.Scale(t.Context(), n); err != nil {
		t.Fatal(err)
	}
	waittest.Nil(t, fmt.Sprintf("%d tasks", n), func() error {
		for _, v := range l.Status().Tasks {
			if n == 0 && v.Status != service.Stopped {
				return fmt.Errorf("%s is %s", v.ID, v.Status)
			}
		}
		if n == 0 {
			return nil
		}
		return l.Settled(t.Context())
	})
}

// setGrace changes the health check grace period of the service, and returns what it
// was.
func setGrace(t *testing.T, l *Lab, grace time.Duration) (was time.Duration) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	cfg := l.ctl.Config()
	was, cfg.Grace = cfg.Grace, grace
	if err := l.ctl.Change(cfg); err != nil {
		t.Fatal(err)
	}
	return was
}

// Tasks that are waiting for a cluster are replaced only after the grace period.
func TestWaitingTasksGetGracePeriod(t *testing.T) {
	l := setUp(t)
	waittest.Nil(t, "the service", func() error { return l.Settled(t.Context()) })
	scale(t, l, 0)
	parameter := l.cfg.Stack.Container().Secrets[0].ValueFrom
	l.SetParameter(parameter, "false") // HOLDFAST_NEW_CLUSTER_ENABLED
	if err := l.Scale(t.Context(), 3); err != nil {
		t.Fatal(err)
	}

	waiting := func() error {
		all := running(l)
		for _, v := range all {
			if v.Target != balancer.Unhealthy || v.Container != service.Healthy {
				return fmt.Errorf("%s is %s, and %s for the load balancer", v.ID, v.Container, v.Target)
			}
		}
		if len(all) != 3 {
			return fmt.Errorf("%d tasks run", len(all))
		}
		return nil
	}
	waittest.Nil(t, "tasks that wait", waiting)
	replaced := func() (n int) {
		for _, v := range l.Status().Tasks {
			if strings.Contains(v.Reason, "failed health checks") {
				n++
			}
		}
		return n
	}
	if n := replaced(); n > 0 {
		t.Errorf("got %d tasks replaced while they wait, want none", n)
	}

	grace := setGrace(t, l, time.Second)
	waittest.Nil(t, "a replaced task", func() error {
		if replaced() == 0 {
			return errors.New("none is")
		}
		return nil
	})
	setGrace(t, l, grace)

	l.SetParameter(parameter, "true")
	if err := l.Deploy(t.Context(), AllAtOnce); err != nil {
		t.Error(err)
	}
	waittest.Nil(t, "the service", func() error { return l.Settled(t.Context()) })
	if err := deposit(t.Context(), l.Endpoints()[0]); err != nil {
		t.Error(err)
	}
}

func TestFewerTasksThanBeforeComeBack(t *testing.T) {
	l := setUp(t)
	waittest.Nil(t, "the service", func() error { return l.Settled(t.Context()) })
	scale(t, l, 0)
	scale(t, l, 2)
	if err := deposit(t.Context(), l.Endpoints()[0]); err != nil {
		t.Error(err)
	}
	scale(t, l, 3)
}

func TestScalingAndSpotFailNoRequest(t *testing.T) {
	l := setUp(t)
	waittest.Nil(t, "the service", func() error { return l.Settled(t.Context()) })
	keep, fresh := start(t, l, load.KeepAlive, 25), start(t, l, load.NewEach, 25)
	for _, n := range []int{6, 2} {
		before := map[string]bool{}
		for _, v := range running(l) {
			before[v.ID] = true
		}
		scale(t, l, n)
		kept := 0
		for _, v := range running(l) {
			if before[v.ID] {
				kept++
			}
		}
		if want := min(len(before), n); kept != want {
			t.Errorf("scaled from %d to %d: got %d of the old tasks, want %d", len(before), n, kept, want)
		}
	}

	reclaimed := running(l)[0].ID
	if err := l.Reclaim(context.WithoutCancel(t.Context()), reclaimed); err != nil {
		t.Error(err)
	}
	waittest.Nil(t, "another task in its place", func() error {
		for _, v := range running(l) {
			if v.ID == reclaimed {
				return fmt.Errorf("%s runs", v.ID)
			}
		}
		return l.Settled(t.Context())
	})
	keep.end(t, "3 to 6 to 2 tasks, and one taken back: connections kept", time.Time{})
	fresh.end(t, "a connection for each request", time.Time{})
	scale(t, l, 3)
}

// Requests may fail until the load balancer has noticed, and none after that, also
// not when the zone is back. The node that was cut off ends itself, and the one in its
// place waits for the zone.
func TestLostZoneFailsRequestsOnlyUntilItIsNoticed(t *testing.T) {
	l := setUp(t)
	waittest.Nil(t, "the service", func() error { return l.Settled(t.Context()) })
	const lost = vpc.Zone(3)
	before := l.Status().Tasks
	since := func(v TaskStatus) bool {
		return !slices.ContainsFunc(before, func(b TaskStatus) bool { return b.ID == v.ID && b.Status == v.Status })
	}
	w := start(t, l, load.NewEach, 25, lost)
	if err := l.CutZone(t.Context(), lost, false); err != nil {
		t.Fatal(err)
	}

	began := time.Now()
	waittest.Nil(t, "the load balancer to notice", func() error {
		for _, v := range l.Status().Tasks {
			if v.Zone == lost.Name() && v.Flows {
				return fmt.Errorf("%s gets requests", v.ID)
			}
		}
		return nil
	})
	waittest.Nil(t, "new owners for the lost shards", func() error { return failedOver(t.Context(), before, lost) })
	noticed := time.Now()
	waittest.Nil(t, "another task, which waits", func() error {
		for _, v := range running(l) {
			if since(v) && v.Zone == lost.Name() && v.Container == service.Healthy && v.Target == balancer.Unhealthy {
				return nil
			}
		}
		return errors.New("there is none")
	})
	if err := l.Uncut(t.Context()); err != nil {
		t.Error(err)
	}

	waittest.Nil(t, "the service", func() error { return l.Settled(t.Context()) })
	w.end(t, fmt.Sprintf("a lost zone, noticed after %v", noticed.Sub(began)), noticed)
	for _, v := range l.Status().Tasks {
		if v.Status == service.Stopped && since(v) && (v.Zone != lost.Name() || v.Reason != "Essential container in task exited") {
			t.Errorf("%s of %s was replaced: %s; want only the one that ended itself", v.ID, v.Zone, v.Reason)
		}
	}
}

// failedOver returns nil if each task outside the lost zone knows an owner outside that zone for every shard.
func failedOver(ctx context.Context, tasks []TaskStatus, lost vpc.Zone) error {
	for _, v := range tasks {
		if v.Status != service.Running || v.Zone == lost.Name() {
			continue
		}
		node := v.Addr.String() + ":9002"
		c, err := management.Members(ctx, node)
		if err != nil {
			return err
		}

		owners, err := management.Owners(ctx, node, "account")
		if err != nil {
			return err
		}
		for _, m := range c.Members {
			if lost.Prefix().Contains(netip.MustParseAddrPort(m.Addr).Addr()) && slices.Contains(owners, m.ID) {
				return fmt.Errorf("%s reports that %s still owns shards", v.ID, m.Addr)
			}
		}
	}
	return nil
}
