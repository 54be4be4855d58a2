// Command discounts stores orders, and has a view and a reaction that write their totals to two tables. The name of its
// executable selects the release: "faulty" and "fixed" add a discount to the event. It is also built with the latest release.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

type (
	placed     struct{ Price int }
	discounted struct{ Price, Discount int }
)

func (e placed) total() int     { return e.Price }
func (e discounted) total() int { return e.Price - e.Discount }

func main() {
	// The tables are in the journal's database, which must be the last argument.
	db, err := postgres.OpenView(postgres.Config{URL: strings.TrimPrefix(os.Args[len(os.Args)-1], "--store=")})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2) //nolint:forbidigo // this is main
	}

	switch release := filepath.Base(os.Args[0]); release {
	case "faulty", "fixed":
		run(db, discounted{100, 30}, release == "faulty")
	default:
		run(db, placed{100}, false)
	}
}

// run serves a release that stores the given event for each order. If it is faulty, its reaction fails for discounted orders.
func run[E interface{ total() int }](db *sql.DB, event E, isFaulty bool) {
	orders := persistence.NewType("order", func(_ int, e E) int { return e.total() })
	orders.Shards = 12
	place := persistence.Handle(orders, "place",
		func(int, struct{}) ([]E, error) { return []E{event}, nil },
		func(total int) int { return total })

	invoices := projection.New(projection.Config[E, *sql.Tx]{
		Name: "invoices", Source: orders, View: projection.PostgreSQL(db),
		Schema: []string{"CREATE TABLE invoice (id TEXT PRIMARY KEY, total BIGINT)"},
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[E]) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO invoice VALUES ($1, $2)", e.Entity, e.Event.total())
			return err
		},
	})
	charges := projection.React("charge", orders, projection.FromNow(), func(
		ctx context.Context, _ sharding.Router, e projection.Envelope[E],
	) error {
		if isFaulty && e.Event.total() < 100 {
			return errors.New("the bug that causes the rollback")
		}
		_, err := db.ExecContext(ctx, "INSERT INTO charge VALUES ($1, $2) ON CONFLICT DO NOTHING", e.Entity, e.Event.total())
		return err
	})

	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Handle(m, "POST /orders/{id}", place)
		return m
	}
	entities := []sharding.Entity{orders, invoices, charges}
	app.Main(holdfast.Config{Cluster: "discounts", Entities: entities, HTTP: &holdfast.HTTP{Handler: routes}}, nil)
}
