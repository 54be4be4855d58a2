package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/onvpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/database"
	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

type vpcFlags struct {
	Tasks    int     `default:"5" group:"Targets vpc and lab" help:"Number of tasks."`
	Bin      string  `default:".bin/demo-bank" type:"path" group:"Targets vpc and lab" help:"Path of the demo-bank program."`
	Profile  string  `default:"default" enum:"default,fast" group:"Target vpc" help:"Timing of the nodes: ${enum}."`
	Refusals string  `default:"trust" enum:"trust,distrust" group:"Target vpc" help:"Whether the nodes treat refused connections as a crash when all members confirm them: ${enum}."`
	GRPC     bool    `name:"grpc" group:"Target vpc" help:"Use gRPC between nodes."`
	CPU      float64 `group:"Target vpc" help:"CPU limit per task. Default: unlimited."`
}

// nodeArgs returns the flags that are passed on to the nodes.
func (f vpcFlags) nodeArgs() []string {
	return []string{"--refusals=" + f.Refusals, fmt.Sprintf("--grpc=%t", f.GRPC)}
}

// listIneffectiveKinds returns the partitions that would affect no link, because there are too few tasks.
func (f vpcFlags) listIneffectiveKinds() (all []nemesis.Kind) {
	if f.Tasks < 4 {
		all = append(all, nemesis.Ring)
	}
	if f.Tasks < 3 {
		all = append(all, nemesis.Bridge)
	}
	return all
}

// onVPC starts the program once more in namespaces of its own and runs there.
func (r *runCmd) onVPC(ctx context.Context) error {
	if _, err := os.Stat(r.VPC.Bin); err != nil {
		return fmt.Errorf("%w: build it with 'make build', or name another with --bin", err)
	}
	if r.VPC.Tasks < 1 || r.VPC.CPU < 0 {
		return fmt.Errorf("--tasks is %d and --cpu %v: there must be at least one task, and CPUs must not be negative", r.VPC.Tasks, r.VPC.CPU)
	}
	if err := r.checkStore(); err != nil {
		return err
	}

	entered, code, err := task.Enter()
	if err != nil {
		return err
	}
	if !entered {
		if code != 0 {
			return &exitError{code}
		}
		return nil
	}
	return r.runInNamespaces(ctx)
}

func (r *runCmd) plannedVPC() chaos.Target {
	cfg := onvpc.Config{Config: fleet.Config{Args: r.VPC.nodeArgs()}}
	if r.Store == storePostgres {
		cfg.Database = &database.Server{}
	}
	return onvpc.New(nil, nil, cfg)
}

// runInNamespaces performs the part of the run that is inside the namespaces.
func (r *runCmd) runInNamespaces(ctx context.Context) (err error) {
	log := logger(r.LogLevel)
	logs := filepath.Join(r.Out, r.name()+".logs")
	if err := errors.Join(os.RemoveAll(logs), os.MkdirAll(logs, 0o755)); err != nil {
		return err
	}

	network, err := vpc.New(ctx)
	if err != nil {
		return err
	}
	cfg := onvpc.Config{Config: fleet.Config{
		Bin: r.VPC.Bin, Logs: logs, Name: "bank", Profile: r.VPC.Profile, Nodes: r.VPC.Tasks, Quota: r.VPC.CPU,
		RequestTimeout: 10 * time.Second, // the default of the bank
		Args:           append(r.VPC.nodeArgs(), "--owners="+net.JoinHostPort(network.Own().String(), registryPort)),
	}}
	switch r.Store {
	case "", storeSQLite:
	case storePostgres:
		if cfg.Database, err = database.Start(ctx, network, logs); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, cfg.Database.Stop()) }()
		cfg.Store = cfg.Database.URL()
	default:
		cfg.Store = r.Store
	}

	if cfg.Release, err = os.Executable(); err != nil { // see beRelease
		return err
	}
	target := onvpc.New(network, log, cfg)
	return r.runWithRegistry(ctx, target, target.StoreURL(), log)
}

// Stores that a run has for itself.
const (
	storeSQLite   = "sqlite"
	storePostgres = "postgres"
)

// checkStore returns what is wrong with --store.
func (r *runCmd) checkStore() error {
	if r.Store == "" || r.Store == storeSQLite || r.Store == storePostgres {
		return nil
	}
	if err := open.Check(r.Store); err != nil {
		return fmt.Errorf("--store must be %s, %s or a URL: %w", storeSQLite, storePostgres, err)
	}
	return nil
}
