package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/owners"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/scenario"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// registryPort is where the entities of a target report to.
const registryPort = "7700"

// running is a target that has to run while the scenario does.
type running interface {
	chaos.Target
	Run(ctx context.Context) error
}

// runWithRegistry is the run on a target of this machine, whose entities report to a
// registry and whose store can be read.
func (r *runCmd) runWithRegistry(ctx context.Context, target running, store string, log *slog.Logger) error {
	plan, err := r.buildPlan(target)
	if err != nil {
		return err
	}
	_, _ = fmt.Fprint(stdout(), plan)
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "0.0.0.0:"+registryPort)
	if err != nil {
		return err
	}

	registry := &owners.Registry{}
	inside, stop := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	var served, ran error
	wg.Go(func() { served = registry.Serve(inside, l) })
	wg.Go(func() { ran = target.Run(inside) })
	requests := r.loadConfig()
	accounts := bankStore{store, r.Tenant, requests.Prefix}
	err = r.runScenario(ctx, scenario.Config{
		Target: target, Plan: plan, Load: requests, Registry: registry, Logger: log,
		Histories: accounts.readHistories, Explain: accounts.explainTransfers,
	}, open.Name(store))
	stop()
	wg.Wait()
	return errors.Join(err, served, ran)
}
