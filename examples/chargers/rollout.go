package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const installsPerSite = 2

// Rollout requests a firmware version for multiple chargers.
type Rollout struct {
	Version  string   `json:"version" required:"true"`
	Chargers []string `json:"chargers" maxItems:"1000" uniqueItems:"true"`
}

// Install requests a firmware version for one charger.
type Install struct{ Charger, Version string }

// Progress is an entity, because only one step at a time can write to a workflow's stream.
type Progress struct{ Installed, Failed int }

var (
	progresses = persistence.NewState[Progress]("progress")
	progress   = persistence.Query(progresses, "read", func(p Progress, _ none) (Progress, error) { return p, nil })
	count      = persistence.Update(progresses, "count", func(p Progress, ok bool) (Progress, error) {
		if ok {
			return Progress{p.Installed + 1, p.Failed}, nil
		}
		return Progress{p.Installed, p.Failed + 1}, nil
	}, self)

	perSite  = workflow.NewLimit("per-site", func(string) int { return installsPerSite })
	download = workflow.Stream[int]("download")

	// A slot belongs to a running step, so the step itself must wait for the device.
	installs = workflow.New("install", func(ctx context.Context, w *workflow.Run, in Install) (int, error) {
		c, err := describe.Ask(ctx, w, in.Charger, none{})
		if err != nil {
			return 0, err
		}
		return workflow.Step(ctx, w, "install", func(ctx context.Context) (int, error) {
			ctx, cancel := context.WithCancel(ctx)
			var relay sync.WaitGroup
			defer relay.Wait()
			defer cancel()
			r := sharding.RouterOf(ctx)
			relay.Go(func() {
				for reading, err := range latest.Watch(ctx, r, in.Charger, none{}) {
					if err != nil || download.Write(ctx, reading.Download) != nil {
						return
					}
				}
			})
			return deliver(ctx, r, in.Charger, Command{Kind: "firmware", Version: in.Version})
		}, perSite.For(scope(ctx, c.Site)), workflow.Timeout(10*time.Minute), workflow.GiveUpAfter(6))
	})

	// An interrupted step loses its slot while its device is still installing. Each site therefore also has
	// a fixed number of sequential lanes, which keep the limit within a rollout.
	rollouts = workflow.New("rollout", func(ctx context.Context, w *workflow.Run, in Rollout) (Progress, error) {
		lanes, seen := map[string][]string{}, map[string]int{}
		for _, name := range in.Chargers {
			c, _ := describe.Ask(ctx, w, scope(ctx, name), none{}) // an unknown charger fails below
			lane := fmt.Sprint(c.Site, "-", seen[c.Site]%installsPerSite)
			lanes[lane], seen[c.Site] = append(lanes[lane], name), seen[c.Site]+1
		}

		var branches []*workflow.Future[none]
		for _, lane := range slices.Sorted(maps.Keys(lanes)) {
			branches = append(branches, workflow.Go(ctx, w, "lane-"+lane, func(ctx context.Context, w *workflow.Run) (none, error) {
				for _, name := range lanes[lane] {
					_, err := installs.Run(ctx, w, w.ID()+":"+name, Install{scope(ctx, name), in.Version})
					if _, err := count.Ask(ctx, w, w.ID(), err == nil); err != nil {
						return none{}, err
					}
				}
				return none{}, nil
			}))
		}

		for _, b := range branches {
			if _, err := b.Get(ctx); err != nil {
				return Progress{}, err
			}
		}
		return progress.Ask(ctx, w, w.ID(), none{})
	})
)
