// Command renames is a service with accounts. With --renamed, it is a careless release whose event has a renamed field.
package main

import (
	"context"
	"net/http"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

type (
	before struct{ Amount int }
	after  struct{ Cents int }
)

func declare[E any](cfg *holdfast.Config, one E, apply func(int, E) int) {
	accounts := persistence.NewType("account", apply)
	accounts.Shards = 12
	deposit := persistence.Handle(accounts, "deposit", func(int, struct{}) ([]E, error) { return []E{one}, nil }, func(n int) before { return before{n} })
	cfg.Entities = []sharding.Entity{accounts}
	cfg.HTTP.Handler = func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Handle(m, "POST /accounts/{id}", deposit)
		return m
	}
}

func main() {
	var flags struct {
		Renamed bool `arg:"--renamed" help:"Rename the field of the event."`
	}
	app.Program{Config: holdfast.Config{Cluster: "renames"}, Flags: &flags, Setup: func(_ context.Context, env *app.Env) error {
		if flags.Renamed {
			declare(env.Config, after{1}, func(n int, e after) int { return n + e.Cents })
		} else {
			declare(env.Config, before{1}, func(n int, e before) int { return n + e.Amount })
		}
		return nil
	}}.Main()
}
