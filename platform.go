package holdfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/holdfast-go/holdfast/bootstrap/kubepod"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/internal/cluster"
	"github.com/holdfast-go/holdfast/internal/platform/ecslink"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/wiring/handover"
)

// withPlatformDefaults returns the configuration with defaults from the ECS task or the Kubernetes pod.
func (c Config) withPlatformDefaults() Config {
	if t := c.Task; t != nil {
		if addr, err := t.Addr(); err == nil && c.Host == "" {
			c.Host = addr.String()
		}
		c.Zone = cmp.Or(c.Zone, t.Zone)
		c.AppVersion = cmp.Or(c.AppVersion, t.Revision)
	}
	if p := c.Pod; p != nil {
		if p.IP.IsValid() && c.Host == "" {
			c.Host = p.IP.String()
		}
		c.AppVersion = cmp.Or(c.AppVersion, p.Revision)
		c.Refusals = cmp.Or(c.Refusals, DistrustRefusals)
	}
	return c
}

// newNodeID returns a unique id, prefixed with the name of the task, pod or node.
func (c Config) newNodeID() member.NodeID {
	switch incarnation := newIncarnation(); {
	case c.Task != nil:
		return c.Task.NodeID(incarnation)
	case c.Pod != nil:
		return c.Pod.NodeID(incarnation)
	case c.Name != "":
		return member.NodeID(c.Name + "." + incarnation)
	default:
		return member.NodeID(incarnation)
	}
}

// stopTimeout returns how long the platform lets this process run after SIGTERM.
func (c Config) stopTimeout(ctx context.Context, getenv func(string) string) (coordinatedshutdown.StopTimeout, error) {
	if c.Pod != nil && c.Pod.StopTimeout > 0 {
		return coordinatedshutdown.StopTimeout{Known: c.Pod.StopTimeout, Source: "terminationGracePeriodSeconds"}, nil
	}
	return coordinatedshutdown.LookUpStopTimeout(ctx, getenv)
}

var errNoECS = errors.New("holdfast: Task is set, but ECS support is not linked into this program: import github.com/holdfast-go/holdfast/bootstrap/ecstask")

// setUpEvidence returns Config.Evidence, or the platform's evidence if that is nil. On
// Kubernetes it also records this node's id so that others can later prove that it
// has terminated.
func (c Config) setUpEvidence(ctx context.Context, self member.NodeID) (cluster.Evidence, error) {
	var err error
	found := c.Evidence
	if t := c.Task; t != nil {
		if found == nil {
			found, err = ecslink.Linked().Evidence(ctx, t.Cluster)
		}
		c.Logger.InfoContext(ctx, "runs in an ECS task", slog.String("task", t.ID), slog.String("service", t.Service), slog.String("family", t.Family),
			slog.String("revision", t.Revision), slog.String("container", t.Container), slog.String("host", c.Host), slog.String("zone", c.Zone))
	}

	if p := c.Pod; p != nil {
		if found == nil {
			found, err = kubepod.NewEvidence(*p, c.Logger)
		}
		if err := kubepod.Sign(*p, self); err != nil {
			c.Logger.WarnContext(ctx, "this node's termination cannot be proved: if it crashes, its shards may move only after its session has expired", slog.Any("error", err))
		}
		c.Logger.InfoContext(ctx, "runs in a Kubernetes pod", slog.String("pod", p.Name), slog.String("namespace", p.Namespace), slog.String("revision", p.Revision),
			slog.String("host", c.Host), slog.String("zone", c.Zone))
	}
	return found, err
}

// newTaskProtection returns a function that protects the ECS task from deployments and scale-in while the node
// is busy, or runs steps that have outlived their shard. Other steps do not count, because a node that always
// runs some could never be replaced. Without a task it returns nil.
func (c Config) newTaskProtection(ctx context.Context, members *cluster.Cluster, types []string, steps handover.Sets, stopping func() bool) (func(context.Context) error, error) {
	if c.Task == nil {
		return nil, nil
	}
	return ecslink.Linked().Protection(ctx, func() (bool, string) {
		if stopping() {
			return false, "the node stops" // protection would only delay that
		}
		if oldest, n := steps.Oldest(1); n > 0 {
			return true, fmt.Sprintf("step %v has outlived its shard; total steps: %d", oldest[0], n)
		}
		return isBusy(members, types)
	}, c.Logger)
}

// isBusy reports whether stopping the node now would delay others, and why. A node
// is busy while a shard moves to or from it, or while it leads a change of shards
// or members. An idle leader is not busy; otherwise a deployment could never
// replace it.
func isBusy(c *cluster.Cluster, types []string) (bool, string) {
	self, leads := c.Self().ID, c.Leads()
	for _, name := range types {
		rows, _ := c.Shards(name)
		for i, row := range rows {
			switch {
			case row.State == placement.Moving && (row.Owner == self || row.To == self):
				return true, fmt.Sprintf("shard %s is moving", placement.Key{Type: name, Shard: i})
			case row.State != placement.Running && leads:
				return true, fmt.Sprintf("the node leads, and shard %s is %s", placement.Key{Type: name, Shard: i}, row.State)
			}
		}
	}

	if leads {
		for _, m := range c.View().Members {
			if m.Status != member.Up {
				return true, fmt.Sprintf("the node leads, and member %s is %s", m.Node, m.Status)
			}
		}
	}
	return false, "the node is part of no change"
}
