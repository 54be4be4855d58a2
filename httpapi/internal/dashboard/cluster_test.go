//go:build browser

package dashboard_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

const secret = "token-of-the-operators"

type (
	account   struct{ Balance int }
	deposited struct{ Amount int }
	deposit   struct{ Amount int }
)

// A deposit below 0 tells that it has entered, and keeps its entity busy until it
// is released.
var entered, release = make(chan struct{}, 1), make(chan struct{})

func (a account) Apply(e deposited) account { return account{a.Balance + e.Amount} }
func (a account) Deposit(d deposit) ([]deposited, error) {
	if d.Amount < 0 {
		entered <- struct{}{}
		<-release
	}
	return []deposited{{d.Amount}}, nil
}

func (a account) Statement() int { return a.Balance }

// cluster is some nodes of this process.
type cluster struct {
	nodes []*holdfast.Node
	pay   sharding.Method[deposit, int]
	// start starts one more, again one in place of a node that has stopped.
	start func(version string) *holdfast.Node
	again func(t *testing.T, i int)
}

// newCluster starts n nodes in three zones, with so many shards, and more entity types.
func newCluster(t *testing.T, n, shards int, more ...sharding.Entity) *cluster {
	t.Helper()
	accounts := persistence.NewType("account", account.Apply)
	c := &cluster{pay: persistence.Handle(accounts, "deposit", account.Deposit, account.Statement)}
	accounts.Shards = shards
	store := memory.New()
	ports := porttest.Ports(t, n+2)
	targets := make([]string, n) // those that form the cluster
	for i, p := range ports[:n] {
		targets[i] = fmt.Sprintf("127.0.0.1:%d", p)
	}

	var started int
	start := func(i int, version string) (*holdfast.Node, error) {
		found, err := static.Parse(targets...)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(context.Background(), waittest.Limit(t))
		defer cancel()
		return holdfast.Start(ctx, holdfast.Config{
			Cluster: "page", Entities: append([]sharding.Entity{accounts}, more...), Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: ports[i],
			Zone: "eu-1" + string(rune('a'+i%3)), AppVersion: version, Discovery: found, ProbeInterval: 50 * time.Millisecond,
			Bootstrap:  bootstrap.Settings{RequiredContactPoints: n, StableMargin: 100 * time.Millisecond},
			Management: holdfast.Management{Tokens: []string{secret}}, DrainIdle: 10 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
			// A move waits for its calls until the page has been looked at.
			Handoff:  holdfast.Handoff{Drain: time.Hour},
			Shutdown: coordinatedshutdown.Config{Deadline: 2 * time.Hour, Phases: []coordinatedshutdown.Phase{{Name: coordinatedshutdown.BeforeServiceUnbind, Timeout: time.Hour}}},
		})
	}
	c.nodes = make([]*holdfast.Node, n)
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { c.nodes[i], errs[i] = start(i, "1.4.0") })
	}

	wg.Wait()
	started = n
	t.Cleanup(func() {
		for _, node := range c.nodes {
			if node != nil {
				_ = node.Shutdown(context.Background())
			}
		}
	})
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}

	c.start = func(version string) *holdfast.Node {
		t.Helper()
		node, err := start(started, version)
		if err != nil {
			t.Fatal(err)
		}
		started++
		c.nodes = append(c.nodes, node)
		return node
	}
	c.again = func(t *testing.T, i int) {
		t.Helper()
		node, err := start(i, "1.4.0")
		if err != nil {
			t.Fatal(err)
		}
		c.nodes[i] = node
	}
	return c
}

func page(n *holdfast.Node) string { return "http://" + n.ManagementAddr() + "/" }

// settled waits until the page shows so many members up and all shards running.
func settled(tab *browsertest.Tab, members int) {
	tab.Wait(fmt.Sprintf(`document.documentElement.dataset.link === "live"`+
		` && document.querySelectorAll(".member").length === %d && document.querySelector('[data-key="Members up"] dd span').textContent === "%d"`+
		` && !document.querySelector('[data-key="Shards running"]').className && document.querySelector('[data-key="Session left"]')`, members, members))
}

// on returns the first of many ids whose entity is on a node.
func (c *cluster) on(t *testing.T, node *holdfast.Node, shards int, id string) string {
	t.Helper()
	name, ok := hosted(node, shards, id)
	if !ok {
		t.Fatal("the node hosts no shard")
	}
	return name
}

// hosted returns the first of many ids whose entity is on a node now.
func hosted(node *holdfast.Node, shards int, id string) (string, bool) {
	for i := range 10_000 {
		name := fmt.Sprintf(id, i)
		if s, ok := node.Shard(placement.Key{Type: "account", Shard: sharding.ShardOf(name, shards)}); ok && s.Host != "" {
			return name, true
		}
	}
	return "", false
}

// load has entities called until the test ends. Each call is for the next of ids,
// which are asked anew every time: shards may move away meanwhile.
func (c *cluster) load(t *testing.T, ids ...func() string) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for i := 0; ; i++ {
			select {
			case <-tick.C:
				ask, done := context.WithTimeout(ctx, time.Second)
				_, _ = c.pay.Ask(ask, c.nodes[0], ids[i%len(ids)](), deposit{1}) // also while nodes go
				done()
			case <-ctx.Done():
				return
			}
		}
	})
	t.Cleanup(func() {
		cancel()
		wg.Wait()
	})
}

// always is an id that stays.
func always(id string) func() string { return func() string { return id } }
