package unhealthy

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/aggregate"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sbr"
)

const production, staging, newcomer = "10.0.0.1", "10.0.0.2", "10.0.0.3"

// configureNode returns the configuration of a node with one discovery source for each list of hosts.
func configureNode(t *testing.T, host string, store journal.Journal, lists ...[]string) holdfast.Config {
	t.Helper()
	cfg := holdfast.Config{Cluster: "bank", Host: host, Journal: store, Logger: slog.New(slog.DiscardHandler)}
	cfg.Bootstrap.RequiredContactPoints, cfg.Bootstrap.StableMargin = 1, time.Second
	cfg.Timing.Lease, cfg.Observe.NoMetrics = 12*time.Second, true

	var sources []discovery.Discovery
	for _, hosts := range lists {
		source, err := static.Parse(hosts...)
		requireSuccess(t, err)
		sources = append(sources, source)
	}

	if len(sources) > 0 {
		var err error
		cfg.Discovery, err = aggregate.New(0, sources...)
		requireSuccess(t, err)
	}
	return cfg
}

func requireSuccess(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startNode starts a node, and describes the outcome.
func startNode(t *testing.T, lan *memnet.LAN, cfg holdfast.Config) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()

	node, err := holdfast.Start(lan.On(ctx), cfg)
	switch {
	case ctx.Err() != nil:
		return "waits"
	case err != nil:
		return fmt.Sprint("exits with ", holdfast.ExitCode(err))
	}

	t.Cleanup(func() { _ = node.Shutdown(context.WithoutCancel(ctx)) })
	if len(node.View().Members) == 1 {
		return "forms"
	}
	return "joins"
}

// A node joins the cluster of its store if any source lists that cluster, and never otherwise. Staging is a younger
// cluster with the same name and another store.
func TestDiscoveryOfOwnCluster(t *testing.T) {
	slowtest.Skip(t)

	restore := func(t *testing.T, cfg *holdfast.Config) {
		claim, err := cfg.Journal.ReadClaim(t.Context(), "bank")
		requireSuccess(t, err)
		cfg.Journal = memory.New()
		for version := range claim.Version { // a physical copy has the same version
			_, _, err = cfg.Journal.SwapClaim(t.Context(), "bank", version, claim)
			requireSuccess(t, err)
		}
	}
	useEmptyStore := func(_ *testing.T, cfg *holdfast.Config) { cfg.Journal = memory.New() }
	joinOnly := func(_ *testing.T, cfg *holdfast.Config) { cfg.Bootstrap.JoinOnly = true }
	changeStrategy := func(_ *testing.T, cfg *holdfast.Config) { cfg.SplitBrain.Strategy = sbr.DownAll{} }

	for _, tt := range []struct {
		name    string
		sources [][]string
		change  func(t *testing.T, cfg *holdfast.Config)
		want    string
	}{
		{"back to blue", [][]string{{newcomer}, {production}}, nil, "joins"},
		{"back to blue with JoinOnly", [][]string{{newcomer}, {production}}, joinOnly, "joins"},
		{"stale address", [][]string{{newcomer, production, staging}}, nil, "joins"},
		{"stale address in the first source", [][]string{{newcomer, staging}, {production}}, nil, "joins"},
		{"only a stale address", [][]string{{newcomer, staging}}, nil, "exits with 13"},
		{"later source with another store", [][]string{{newcomer}, {staging}}, nil, "waits"},
		{"later source with other settings", [][]string{{newcomer}, {production}}, changeStrategy, "waits"},
		{"later source and an empty store", [][]string{{newcomer}, {production}}, useEmptyStore, "forms"},
		{"later source and a restored copy", [][]string{{newcomer}, {production}}, restore, "forms"},
		{"restored copy", [][]string{{newcomer}}, restore, "forms"},
		{"laptop", nil, nil, "waits"},
		{"standby region", [][]string{{newcomer}}, joinOnly, "waits"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			memnet.Run(t, func(t *testing.T, lan *memnet.LAN) {
				store := memory.New()
				for _, cfg := range []holdfast.Config{configureNode(t, production, store), configureNode(t, staging, memory.New())} {
					if got := startNode(t, lan, cfg); got != "forms" {
						t.Fatalf("%s: got %q, want a new cluster", cfg.Host, got)
					}
					time.Sleep(2 * time.Second)
				}

				cfg := configureNode(t, newcomer, store, tt.sources...)
				if tt.change != nil {
					tt.change(t, &cfg)
				}

				if got := startNode(t, lan, cfg); got != tt.want {
					t.Errorf("got %q, want %q", got, tt.want)
				}
			})
		})
	}
}
