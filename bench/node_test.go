package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

// childEnv holds a [child] as JSON in a process that is to be one.
const childEnv = "HOLDFAST_BENCH_NODE"

// child is what a process of this binary is to run.
type child struct {
	// Targets are the management addresses of all nodes, Port this one's.
	Targets []string
	Port    int
	// Store is the file of the journal of a node that hosts the bank; "" for one
	// that hosts the echoes.
	Store string
	// Workflows: it hosts those of newBeats in place of the bank.
	Workflows bool
	// Observe: see observation.
	Observe string
}

// ready is what a child prints when it serves.
type ready struct {
	// Plain is the address of the plain connection.
	Plain string
	// Node is its id.
	Node string
}

// runChild is a node of its own process until its standard input ends.
func runChild(spec string) error {
	var c child
	if err := json.Unmarshal([]byte(spec), &c); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	plain, err := listenPlain()
	if err != nil {
		return err
	}
	defer plain.stop()

	entities := newEchoes().entities()
	var store journal.Journal
	if c.Store != "" {
		s, err := sqlite.Open(ctx, sqlite.Config{Path: c.Store})
		if err != nil {
			return err
		}
		defer s.Close() //nolint:errcheck // what was acknowledged is stored
		store, entities = s, []sharding.Entity{newBank().accounts}
		if c.Workflows {
			entities = []sharding.Entity{newBeats()}
		}
	}

	seen, stop, err := observation(c.Observe)
	if err != nil {
		return err
	}
	defer stop()

	node, err := startObserved(ctx, seen, c.Targets, c.Port, store, entities...)
	if err != nil {
		return err
	}
	if err := json.NewEncoder(os.Stdout).Encode(ready{Plain: plain.listener.Addr().String(), Node: string(node.Self().ID)}); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, os.Stdin)
	return errors.Join(err, node.Shutdown(context.Background()))
}

// startNode starts a node of a cluster that has the given management addresses.
func startNode(ctx context.Context, targets []string, port int, store journal.Journal, entities ...sharding.Entity) (*holdfast.Node, error) {
	return startObserved(ctx, holdfast.Observe{}, targets, port, store, entities...)
}

// startObserved is startNode with settings of what can be seen.
func startObserved(ctx context.Context, seen holdfast.Observe, targets []string, port int, store journal.Journal, entities ...sharding.Entity) (*holdfast.Node, error) {
	d, err := static.Parse(targets...)
	if err != nil {
		return nil, err
	}
	return holdfast.Start(ctx, holdfast.Config{
		Observe: seen,
		Cluster: "bench", Entities: entities, Journal: store,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: port, Discovery: d,
		Bootstrap:     bootstrap.Settings{RequiredContactPoints: len(targets), StableMargin: 100 * time.Millisecond},
		ProbeInterval: 50 * time.Millisecond, DrainIdle: 10 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	})
}

// single starts a cluster of one node in this process, for the life of tb.
func single(tb testing.TB, store journal.Journal, entities ...sharding.Entity) *holdfast.Node {
	tb.Helper()
	ports, targets := freePorts(tb, 1)
	n, err := startNode(within(tb), targets, ports[0], store, entities...)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := n.Shutdown(context.Background()); err != nil {
			tb.Errorf("shutdown: %v", err)
		}
	})
	return n
}

// process is a child that runs.
type process struct {
	*self
	ready
}

// spawn starts a child; wait waits until it serves.
func spawn(tb testing.TB, c child) (wait func() *process) {
	tb.Helper()
	p := &process{self: startSelf(tb, childEnv, c)}
	return func() *process {
		p.read(tb, &p.ready)
		return p
	}
}

// freePorts returns management ports, and their addresses.
func freePorts(tb testing.TB, n int) (ports []int, targets []string) {
	tb.Helper()
	ports = porttest.Ports(tb, n)
	for _, port := range ports {
		targets = append(targets, fmt.Sprintf("127.0.0.1:%d", port))
	}
	return ports, targets
}

func within(tb testing.TB) context.Context {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waittest.Limit(tb))
	tb.Cleanup(cancel)
	return ctx
}
