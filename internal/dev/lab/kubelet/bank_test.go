//go:build linux && kubernetes

package kubelet

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/lab/management"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// members of the cluster as each pod sees them, which must agree.
func (c *cluster) members(t *testing.T, want int) []management.Member {
	t.Helper()
	var all []management.Member
	waittest.Nil(t, fmt.Sprintf("%d members", want), func() error {
		pods := c.Pods()
		for _, p := range pods {
			var seen management.Cluster
			if err := get(t.Context(), p, "/cluster/members", &seen); err != nil {
				return err
			}
			all = seen.Members
			if len(all) != want || len(pods) != want {
				return fmt.Errorf("%s sees %v, and %d pods run", p.Name, all, len(pods))
			}
		}
		return nil
	})
	return all
}

// underLoad has clients use the bank while do changes the cluster.
func (c *cluster) underLoad(t *testing.T, what string, do func()) {
	t.Helper()
	ends := map[load.Connections]func() []load.Record{}
	for _, connections := range []load.Connections{load.KeepAlive, load.NewEach} {
		clients, err := load.New(load.Config{
			Endpoints: func(context.Context) ([]chaos.Endpoint, error) { return []chaos.Endpoint{{Addr: "bank:9001"}}, nil },
			Dial: func(ctx context.Context, _, _ string) (net.Conn, error) { // as kube-proxy leads connections
				at, ok := c.Endpoint("bank")
				if !ok {
					return nil, errors.New("the Service has no endpoint")
				}
				return new(net.Dialer).DialContext(ctx, "tcp", netip.AddrPortFrom(at, 9001).String())
			},
			Only: load.Deposit, Rate: 25, Timeout: 30 * time.Second, Connections: connections,
		})
		if err != nil {
			t.Fatal(err)
		}
		ends[connections] = clients.Start(context.WithoutCancel(t.Context()))
	}

	began := time.Now()
	do()
	t.Logf("%s took %v", what, time.Since(began).Round(time.Second))
	for connections, end := range ends {
		for _, v := range check.Planned(end(), check.Window{Name: what + ", connections: " + string(connections), To: math.MaxInt64}) {
			t.Error(v)
		}
	}
}

// moves returns how often each shard has moved in all.
func (c *cluster) moves(t *testing.T) map[string]int {
	t.Helper()
	all := map[string]int{}
	ask := func(path string, into any) {
		t.Helper()
		if err := get(t.Context(), c.Pods()[0], path, into); err != nil {
			t.Fatal(err)
		}
	}
	var kinds struct{ Types []struct{ Type string } }
	ask("/cluster/shards", &kinds)
	for _, kind := range kinds.Types {
		var shards struct{ Rows []struct{ Shard, Moves int } }
		ask("/cluster/shards/"+url.PathEscape(kind.Type), &shards)
		for _, row := range shards.Rows {
			all[fmt.Sprint(kind.Type, row.Shard)] = row.Moves
		}
	}
	return all
}

func TestUpdatingRollingBackAndScalingFailNoRequest(t *testing.T) {
	c := setUp(t)
	c.rolledOut(t, 3)
	for _, change := range []struct {
		what, version string
		updates       bool
		nodes         int
		args          []string
	}{
		{"an update", "2", true, 3, []string{"set", "env", "deployment/bank", "HOLDFAST_LOG_LEVEL=info"}},
		{"rolling back", "3", true, 3, []string{"rollout", "undo", "deployment/bank"}},
		{"scaling out", "3", false, 5, []string{"scale", "deployment/bank", "--replicas=5"}},
		{"scaling in", "3", false, 2, []string{"scale", "deployment/bank", "--replicas=2"}},
		{"back to three", "3", false, 3, []string{"scale", "deployment/bank", "--replicas=3"}},
	} {
		before := c.moves(t)
		c.underLoad(t, change.what, func() {
			c.kubectl(t, append([]string{"-n", "bank"}, change.args...)...)
			c.rolledOut(t, change.nodes)
		})
		for _, m := range c.members(t, change.nodes) {
			if m.Version != change.version {
				t.Errorf("after %s: got %+v, want version %s", change.what, m, change.version)
			}
		}

		times := map[int]int{}
		for shard, n := range c.moves(t) {
			times[n-before[shard]]++
		}
		t.Logf("%s: shards by how often they moved: %v", change.what, times)
		if change.updates && (len(times) != 1 || times[1] == 0) {
			t.Errorf("%s: got shards by how often they moved %v, want each to move once", change.what, times)
		}
	}
}

func TestKilledContainerRestarts(t *testing.T) {
	c := setUp(t)
	c.rolledOut(t, 3)
	before := c.members(t, 3)
	if err := c.Kill(t.Context(), c.Pods()[0].Name); err != nil {
		t.Fatal(err)
	}

	waittest.Nil(t, "another node in its place", func() error {
		kept := 0
		for _, m := range c.members(t, 3) {
			for _, b := range before {
				if m.ID == b.ID {
					kept++
				}
			}
		}
		if kept != 2 {
			return fmt.Errorf("%d of the old nodes are there", kept)
		}
		return nil
	})
	c.rolledOut(t, 3)
}

func TestHeadlessServiceMustListUnreadyPods(t *testing.T) {
	c := setUp(t)
	c.rolledOut(t, 3)
	env := func(discovery string) {
		t.Helper()
		c.kubectl(t, "-n", "bank", "scale", "deployment/bank", "--replicas=0")
		c.rolledOut(t, 0)
		c.kubectl(t, "-n", "bank", "set", "env", "deployment/bank", "HOLDFAST_DISCOVERY="+discovery)
		c.kubectl(t, "-n", "bank", "scale", "deployment/bank", "--replicas=3")
	}
	c.kubectl(t, "-n", "bank", "create", "service", "clusterip", "headless", "--clusterip=None", "--tcp=9002:9002")
	c.kubectl(t, "-n", "bank", "set", "selector", "service", "headless", "app.kubernetes.io/name=bank")
	env("dns:headless?polling-interval=1s")
	waittest.Nil(t, "the remedy at /ready", func() error {
		pods := c.Pods()
		if len(pods) != 3 {
			return fmt.Errorf("%d pods run", len(pods))
		}
		for _, p := range pods {
			if err := get(t.Context(), p, "/ready", new(any)); err == nil || !strings.Contains(err.Error(), "set publishNotReadyAddresses: true") {
				return fmt.Errorf("%s: %w", p.Name, err)
			}
		}
		return nil
	})
	c.kubectl(t, "-n", "bank", "patch", "service", "headless", "-p", `{"spec":{"publishNotReadyAddresses":true}}`)
	c.rolledOut(t, 3)
	c.members(t, 3)
	env("kubernetes:app.kubernetes.io/name=bank?port=management")
	c.rolledOut(t, 3)
}
