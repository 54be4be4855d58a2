package app_test

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

var (
	stock   = persistence.NewType("stock", func(count, delivered int) int { return count + delivered })
	deliver = persistence.Handle(stock, "deliver", func(_, n int) ([]int, error) { return []int{n}, nil }, func(count int) int { return count })
)

func ExampleMain() { //nolint:testableexamples // it exits the process
	var flags struct {
		Greeting string `arg:"--greeting,env:SHOP_GREETING" default:"Welcome" help:"Text of the home page."`
	}
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Handle(m, "POST /stock/{id}/deliveries", deliver)
		m.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprintln(w, flags.Greeting) })
		return m
	}
	app.Main(holdfast.Config{Cluster: "shop", Entities: []sharding.Entity{stock}, HTTP: &holdfast.HTTP{Handler: routes}}, &flags)
}

// This program maintains a view, and consumes a queue on every node.
func ExampleProgram() { //nolint:testableexamples // it exits the process
	type message struct {
		ID, SKU string
		Count   int
	}
	queue := make(chan message) // stands in for the client of a message broker

	app.Program{
		Config: holdfast.Config{Cluster: "shop", Entities: []sharding.Entity{stock}},
		Setup: func(ctx context.Context, env *app.Env) error {
			_, view, err := env.OpenView(ctx)
			if err != nil {
				return err
			}
			env.Config.Entities = append(env.Config.Entities, projection.New(projection.Config[int, *sql.Tx]{
				Name: "deliveries", Source: stock, View: view,
				Schema: []string{`CREATE TABLE deliveries (sku TEXT, count BIGINT)`},
				Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[int]) error {
					_, err := tx.ExecContext(ctx, `INSERT INTO deliveries VALUES ($1, $2)`, e.Entity, e.Event)
					return err
				},
			}))
			return nil
		},
		Background: func(ctx context.Context, node *holdfast.Node) error {
			for {
				select {
				case <-ctx.Done():
					return nil
				case m := <-queue:
					if _, err := deliver.Ask(sharding.CommandID(ctx, m.ID), node, m.SKU, m.Count); err != nil {
						return err
					}
				}
			}
		},
	}.Main()
}
