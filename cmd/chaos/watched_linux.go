package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"

	"github.com/holdfast-go/holdfast/chaos"
	"github.com/holdfast-go/holdfast/chaos/check"
	"github.com/holdfast-go/holdfast/chaos/owners"
	"github.com/holdfast-go/holdfast/chaos/scenario"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// registryPort is where the entities of a target report to.
const registryPort = "7700"

// running is a target that has to run while the scenario does.
type running interface {
	chaos.Target
	Run(ctx context.Context) error
}

// watched is the run on a target of this machine, whose entities report to a
// registry and whose store can be read.
func (r *runCmd) watched(ctx context.Context, target running, store string, log *slog.Logger) error {
	plan, err := r.plan(target)
	if err != nil {
		return err
	}
	fmt.Print(plan)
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
	err = r.do(ctx, scenario.Config{
		Target: target, Plan: plan, Load: r.load(), Registry: registry, Logger: log,
		Histories: func(ctx context.Context) (check.Histories, error) { return histories(ctx, store, r.Tenant) },
		Explain:   explainer(store, r.Tenant),
	}, open.Name(store))
	stop()
	wg.Wait()
	return errors.Join(err, served, ran)
}
