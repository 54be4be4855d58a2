//go:build unix

package features

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/sharding"
)

const token = "0123456789abcdef0123"

// The kinds of stores.
const onPostgres, onSQLite, onDynamoDB = "PostgreSQL", "SQLite", "DynamoDB"

// shared holds the resources of the whole run.
type shared struct {
	server    *pgtest.Server
	dir, tool string
	stores    int
	filled    map[string]string // the URLs of stores with accounts, by kind and size
}

// world is the environment of one measurement.
type world struct {
	*testing.T
	*shared

	cost       cost
	cluster    []*holdfast.Node
	store      string // the URL for the next node; defaults to an empty store
	management string // the address of the first node
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// emptyStore returns the URL of a new store.
func (w *world) emptyStore(kind string) string {
	w.stores++
	name := fmt.Sprint("features", os.Getpid(), "x", w.stores)
	switch kind {
	case onSQLite:
		return open.FileURL(filepath.Join(w.dir, name))
	case onDynamoDB:
		endpoint := os.Getenv("HOLDFAST_DYNAMODB_ENDPOINT")
		if endpoint == "" {
			w.Skip("HOLDFAST_DYNAMODB_ENDPOINT is not set")
		}
		url := "dynamodb://" + name + "?region=eu-central-1&endpoint=" + endpoint
		w.runProgram("create-table", url)
		return url
	}
	return fmt.Sprintf("postgres:///postgres?host=%s&port=%d&user=holdfast&schema=%s", w.server.Dir, w.server.Port, name)
}

// runProgram runs a command of a program with accounts.
func (w *world) runProgram(args ...string) {
	program := app.Program{Config: holdfast.Config{Cluster: "features", Entities: []sharding.Entity{newBank()}}}
	var out bytes.Buffer
	if code := program.Run(w.Context(), args, &out, &out); code != 0 {
		w.Fatalf("%s has exited with code %d: %s", args[0], code, &out)
	}
}

// configure completes the configuration of a node, and opens its store.
func (w *world) configure(cfg holdfast.Config) holdfast.Config {
	if w.store == "" {
		w.store = w.emptyStore(onPostgres)
	}
	store, err := open.Open(w.Context(), w.store, open.Config{Create: true})
	w.check(err)
	w.Cleanup(func() { _ = store.Close() })

	cfg.Cluster, cfg.Journal, cfg.Logger, cfg.DrainIdle = "features", store, slog.New(slog.DiscardHandler), time.Millisecond
	cfg.Host, cfg.ClusterPort, cfg.ManagementPort, cfg.Management.Tokens = "127.0.0.1", -1, -1, []string{token}
	return cfg
}

// start starts a node, which joins the first one if there is any.
func (w *world) start(cfg holdfast.Config) *holdfast.Node {
	cfg = w.configure(cfg)
	var err error
	if w.management != "" {
		cfg.Bootstrap.JoinOnly = true
		cfg.Discovery, err = static.Parse(w.management)
		w.check(err)
	}
	node, err := holdfast.Start(w.Context(), cfg)
	w.check(err)
	w.Cleanup(func() { w.check(node.Shutdown(context.Background())) })

	if w.management == "" {
		w.management = node.ManagementAddr()
	}
	return node
}

// startCluster starts as many nodes as the flag -nodes selects, and returns the first. They start together, so that no shard
// moves during a measurement.
func (w *world) startCluster(cfg holdfast.Config) *holdfast.Node {
	ports := porttest.Ports(w, *nodes)
	var targets []string
	for _, port := range ports {
		targets = append(targets, fmt.Sprint("127.0.0.1:", port))
	}
	discovery, err := static.Parse(targets...)
	w.check(err)

	all, errs := make([]*holdfast.Node, len(ports)), make([]error, len(ports))
	var starting sync.WaitGroup
	for i, port := range ports {
		own := w.configure(cfg)
		own.ManagementPort, own.Discovery = port, discovery
		own.Bootstrap = bootstrap.Settings{RequiredContactPoints: len(ports), StableMargin: 100 * time.Millisecond}
		starting.Go(func() { all[i], errs[i] = holdfast.Start(w.Context(), own) })
	}
	starting.Wait()

	w.cluster, w.management = all, targets[0]
	w.Cleanup(w.stopCluster)
	w.check(errors.Join(errs...))
	return all[0]
}

func (w *world) host(entities ...sharding.Entity) *holdfast.Node {
	return w.startCluster(holdfast.Config{Entities: entities})
}

// stopCluster stops the nodes of startCluster.
func (w *world) stopCluster() {
	var stopping sync.WaitGroup
	for _, node := range w.cluster {
		stopping.Go(func() {
			if node == nil {
				return
			}
			if err := node.Shutdown(context.Background()); err != nil {
				w.Error(err)
			}
		})
	}
	stopping.Wait()
	w.cluster, w.management = nil, ""
}

// each calls f concurrently with the IDs from 0 to n-1.
func (w *world) each(n int, f func(ctx context.Context, id string) error) {
	var next atomic.Int64
	var workers sync.WaitGroup
	for range 32 {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && !w.Failed(); i = int(next.Add(1)) - 1 {
				if err := f(w.Context(), strconv.Itoa(i)); err != nil {
					w.Error(err)
				}
			}
		})
	}

	workers.Wait()
	if w.Failed() {
		w.FailNow()
	}
}

// await blocks until a counter has reached n.
func (w *world) await(counter *atomic.Int64, n int) {
	ctx, cancel := context.WithTimeout(w.Context(), 2*time.Minute)
	defer cancel()
	for counter.Load() < int64(n) {
		if !wait.Sleep(ctx, 10*time.Millisecond) {
			w.Fatalf("got %d, want %d", counter.Load(), n)
		}
	}
}

// errOf returns the error of a call.
func errOf[T any](_ T, err error) error { return err }

// bank is an event-sourced type. Its command post stores the given number of events.
type bank struct {
	*persistence.Type[int, int]

	post sharding.Method[int, int]
}

func newBank() bank {
	t := persistence.NewType("account", func(sum, amount int) int { return sum + amount })
	t.Shards = 30
	post := persistence.Handle(t, "post", func(_, n int) ([]int, error) { return slices.Repeat([]int{1}, n), nil }, same)
	return bank{t, post}
}

func same(n int) int { return n }

// fill stores n accounts, each with a recorded command.
func (b bank) fill(w *world, node *holdfast.Node, n, events int) {
	w.each(n, func(ctx context.Context, id string) error {
		return errOf(b.post.Ask(sharding.CommandID(ctx, "first"), node, id, events))
	})
}

// accounts returns the URL of a store with n accounts, whose cluster has stopped. Features share it, and must not add events.
func (w *world) accounts(kind string, n int) string {
	key := fmt.Sprint(kind, n)
	if w.filled[key] == "" {
		events := 10
		if kind == onSQLite {
			events = 30 // the larger size then exceeds the store's cache of positions
		}

		b := newBank()
		w.store = w.emptyStore(kind)
		node := w.host(b)
		b.fill(w, node, n, events)
		w.stopCluster()
		w.filled[key], w.store = w.store, ""
	}
	return w.filled[key]
}
