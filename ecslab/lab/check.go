//go:build linux

package lab

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/balancer"
	"github.com/holdfast-go/holdfast/internal/dev/lab/service"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// checkContainer runs the container's check in it until ctx ends. Without one a
// container that runs is healthy.
func (l *Lab) checkContainer(ctx context.Context, t *instance) {
	h := l.cfg.Stack.Container().HealthCheck
	if h == nil || len(h.Command) < 2 {
		l.recordHealth(t, service.Healthy, nil)
		return
	}

	args := h.Command[1:]
	if h.Command[0] == "CMD-SHELL" {
		args = []string{"/bin/sh", "-c", h.Command[1]}
	}
	interval, timeout, startPeriod, retries := h.Times()
	failed := 0
	tick := time.NewTicker(interval)
	defer tick.Stop()

	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}

		once, cancel := context.WithTimeout(ctx, timeout)
		err := t.proc.Exec(once, args...)
		cancel()
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			failed = 0
			l.recordHealth(t, service.Healthy, nil)
		case time.Since(t.created) < startPeriod:
		default:
			failed++
			if failed >= retries {
				l.recordHealth(t, service.Unhealthy, err)
			}
		}
	}
}

// recordHealth notes what the container's check says.
func (l *Lab) recordHealth(t *instance, h service.Health, why error) {
	l.mu.Lock()
	changed := t.task.Container != h
	t.task.Container = h
	l.mu.Unlock()
	if changed {
		detail := string(h)
		if why != nil {
			detail += ": " + why.Error()
		}
		l.logEvent(event{Event: "container", Task: t.task.ID, Detail: detail})
		l.wake.Notify()
	}
}

// checkTarget checks a task from a node of the load balancer until ctx ends.
func (l *Lab) checkTarget(ctx context.Context, t *instance, n *node) {
	g := l.cfg.Stack.Group
	zone := int(n.place.Zone)
	if !l.cfg.Stack.CrossZone && zone != t.task.Zone {
		return
	}

	url := "http://" + net.JoinHostPort(t.place.Addr.String(), strconv.Itoa(int(g.HealthCheckPort))) + g.HealthCheckPath
	timeout := time.Duration(g.HealthCheckTimeoutSeconds) * time.Second // a shorter one would fail a task that is only slow
	// Nodes do not check at the same moment.
	if !wait.Sleep(ctx, l.cfg.CheckInterval*time.Duration(zone)/vpc.Zones) {
		return
	}

	tick := time.NewTicker(l.cfg.CheckInterval)
	defer tick.Stop()
	for {
		passed := n.checkHealth(ctx, url, timeout)
		if ctx.Err() != nil {
			return
		}
		l.mu.Lock()
		before := l.group.Targets()
		l.group.Checked(time.Now(), zone, t.task.ID, passed)
		changed := l.logTargetChanges(before)
		l.mu.Unlock()
		if changed {
			l.wake.Notify()
		}

		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// logTargetChanges logs the targets that have changed and reports whether there were any.
func (l *Lab) logTargetChanges(before []balancer.Target) bool {
	was := map[string]balancer.Target{}
	for _, t := range before {
		was[t.ID] = t
	}
	changed := false
	for _, t := range l.group.Targets() {
		old := was[t.ID]
		delete(was, t.ID)
		if old.State != t.State || old.Routed != t.Routed {
			changed = true
			l.logEvent(event{Event: "target", Task: t.ID, Detail: fmt.Sprintf("%s, new flows %v", t.State, t.Routed)})
		}
	}

	for id := range was {
		changed = true
		l.logEvent(event{Event: "target", Task: id, Detail: "gone"})
	}
	return changed
}

// node is one node of the load balancer.
type node struct {
	place      *vpc.Task
	client     *http.Client
	port       int
	targetPort int
	rules      string
}

// sysctls returns the kernel settings for a node's namespace.
func (c Config) sysctls() map[string]string {
	return map[string]string{
		"net/ipv4/ip_forward": "1",
		// An idle flow is forgotten, and its next packet belongs to none.
		"net/netfilter/nf_conntrack_tcp_timeout_established": strconv.Itoa(max(1, int(c.compressedWait(c.IdleTimeout)/time.Second))),
		"net/netfilter/nf_conntrack_tcp_loose":               "0",
		// A flow that has been reset is forgotten immediately. Otherwise a new connection from the same source port
		// would be sent to the removed target, and refused. The node's own resets close a flow only since Linux 6.3.
		"net/netfilter/nf_conntrack_tcp_timeout_close": "0",
		"net/ipv4/conf/all/send_redirects":             "0",
		"net/ipv4/conf/eth0/send_redirects":            "0",
	}
}

func newNode(ctx context.Context, network *vpc.VPC, z vpc.Zone, cfg Config) (*node, error) {
	place, err := network.AddTask(ctx, z)
	if err != nil {
		return nil, err
	}
	n := &node{
		place: place, port: cfg.Stack.Port, targetPort: int(cfg.Stack.Group.Port),
		client: &http.Client{
			Transport:     &http.Transport{DialContext: place.Dial, DisableKeepAlives: true},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
	// The rules load what connection tracking needs, and its settings come with it.
	if _, err := n.applyRules(ctx, balancer.Node{}); err != nil {
		return nil, err
	}
	return n, place.Do(func() error { return write("/proc/sys", cfg.sysctls()) })
}

// applyRules replaces the rules if they have changed.
func (n *node) applyRules(ctx context.Context, wanted balancer.Node) (changed bool, err error) {
	rules := wanted.Rules(n.place.Addr, n.port, n.targetPort)
	if rules == n.rules {
		return false, nil
	}
	if err := n.place.Run(ctx, rules, "nft", "-f", "-"); err != nil {
		return false, err
	}
	n.rules = rules
	return true, nil
}

// checkHealth is one check of a target.
func (n *node) checkHealth(ctx context.Context, url string, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}
	req.Header.Set("User-Agent", "ELB-HealthChecker/2.0")
	res, err := n.client.Do(req)
	if err != nil {
		return false
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(res.Body, 1<<16)) // only the status counts
	_ = res.Body.Close()
	return res.StatusCode == http.StatusOK
}

// describeFlows tells where a node sends new flows.
func describeFlows(n balancer.Node) string {
	text := fmt.Sprintf("new flows to %v", n.Targets)
	if n.FailOpen {
		text += ", failing open"
	}
	if len(n.Reset) > 0 {
		text += fmt.Sprintf(", resets for %v", n.Reset)
	}
	return text
}

// Endpoints returns the addresses to which the load balancer's DNS name resolves.
func (l *Lab) Endpoints() []netip.AddrPort {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []netip.AddrPort
	for _, a := range l.balancerAddrs() {
		all = append(all, netip.AddrPortFrom(a, uint16(l.cfg.Stack.Port)))
	}
	return all
}
