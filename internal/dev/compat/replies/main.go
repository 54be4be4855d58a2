// Command replies runs workflows whose steps take long, and prints a line when an attempt starts. It is
// also built with the latest release.
package main

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// order is the input of a workflow.
type order struct {
	Steps   int `json:"steps"`
	Seconds int `json:"seconds"`
	// Free is set if the steps do not charge, and so do not need the store.
	Free bool `json:"free,omitempty"`
}

func main() {
	accounts := persistence.NewState[int]("account")
	charge := persistence.Update(accounts, "charge", func(n, more int) (int, error) { return n + more, nil }, func(n int) int { return n })
	// Each step charges the workflow's account. The result is the balance after the last one.
	replies := workflow.New("reply", func(ctx context.Context, w *workflow.Run, o order) (charged int, err error) {
		for i := 0; i < o.Steps && err == nil; i++ {
			charged, err = workflow.Step(ctx, w, "generate", func(ctx context.Context) (int, error) {
				fmt.Printf("attempt started: %s/%d\n", w.ID(), i) //nolint:forbidigo // the tests count these lines
				if err := generate(ctx, time.Duration(o.Seconds)*time.Second); err != nil || o.Free {
					return 0, err
				}
				return charge.Ask(sharding.CommandID(ctx, sharding.Key(ctx)), sharding.RouterOf(ctx), w.ID(), 1)
			})
		}
		return charged, err
	})
	accounts.Shards, replies.Shards = 12, 12
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Handle(m, "POST /accounts/{id}", charge)
		api.Workflow(m, "/replies/{id}", replies)
		return m
	}
	app.Main(holdfast.Config{Cluster: "replies", Entities: []sharding.Entity{accounts, replies}, HTTP: &holdfast.HTTP{Handler: routes}}, nil)
}

// generate takes d, unless ctx is done first.
func generate(ctx context.Context, d time.Duration) error {
	if err := workflow.Checkpoint(ctx, workflow.Attempt(ctx)); err != nil {
		return err
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
