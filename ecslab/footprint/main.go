//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

type options struct {
	accounts int
	cpu      float64
	memory   int64 // MiB
	idle     time.Duration
	within   time.Duration
	profile  string
}

func main() {
	var o options
	flag.IntVar(&o.accounts, "accounts", 100_000, "accounts in memory at the same time; 0 measures the idle node only")
	flag.Float64Var(&o.cpu, "cpu", 0.25, "CPUs of the node")
	flag.Int64Var(&o.memory, "memory", 512, "memory of the node in MiB")
	flag.DurationVar(&o.idle, "idle", 20*time.Second, "how long the node rests before its memory is read")
	flag.DurationVar(&o.within, "within", 100*time.Second, "time to make the accounts, below the 2 minutes after which idle ones leave memory")
	flag.StringVar(&o.profile, "heap", "", "write a heap profile of the node with its accounts to this file")
	fleet.Main(".bin/footprint-logs", o.check, o.measure)
}

func (o *options) check() error {
	if o.accounts < 0 || o.cpu <= 0 || o.memory < 64 {
		return errors.New("-accounts must not be negative, -cpu must be positive and -memory at least 64")
	}
	return nil
}

// Most that a node should have, in MB.
const (
	idleAim     = 60
	accountsAim = 250
)

// measure starts one node, and checks its memory usage when it is idle and after creating the accounts.
func (o *options) measure(ctx context.Context, network *vpc.VPC, cfg fleet.Config) (err error) {
	data, err := filepath.Abs(filepath.Join(cfg.Logs, "data"))
	if err := errors.Join(err, os.RemoveAll(data), os.MkdirAll(data, 0o755)); err != nil {
		return err
	}
	cfg.Name, cfg.Nodes, cfg.Quota, cfg.Memory, cfg.Store = "footprint", 1, o.cpu, o.memory<<20, open.FileURL(filepath.Join(data, "bank.sqlite"))
	f := fleet.New(network, slog.New(slog.DiscardHandler), cfg)
	defer func() { err = errors.Join(err, f.Destroy(context.WithoutCancel(ctx))) }()
	if err := f.Form(ctx); err != nil {
		return err
	}

	n := node{f.Live()[0], f}
	fmt.Printf("a node with %v CPU and %d MiB:\n", o.cpu, o.memory)
	if err := n.report(ctx, o.idle, "idle", idleAim); err != nil || o.accounts == 0 {
		return err
	}

	began := time.Now()
	if err := errors.Join(n.CPU.Set(1), n.fillAccounts(ctx, o.accounts, o.within), n.CPU.Set(o.cpu)); err != nil {
		return err
	}
	fmt.Printf("  made %d accounts in %v\n", o.accounts, time.Since(began).Round(100*time.Millisecond))
	missed := errors.Join(
		n.report(ctx, 0, fmt.Sprintf("just made %d accounts", o.accounts), accountsAim),
		n.report(ctx, min(o.idle, 10*time.Second), fmt.Sprintf("at rest with %d accounts", o.accounts), accountsAim))
	active, err := n.entityCount(ctx)
	if err != nil {
		return err
	}

	fmt.Printf("  accounts in memory: %d\n", active)
	if active < o.accounts {
		return fmt.Errorf("%d of %d accounts are in memory: it took too long to make them", active, o.accounts)
	}
	if o.profile != "" {
		var heap []byte
		missed = errors.Join(missed, f.Order(ctx, n.Node, http.MethodGet, "/debug/pprof/heap", nil, &heap), os.WriteFile(o.profile, heap, 0o644))
	}
	return missed
}
