// Command totals keeps the totals of accounts in a PostgreSQL view with default settings. It is also built with
// the latest release.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

type deposited struct{ Amount int }

func main() {
	// The view is in the journal's database, which must be the last argument.
	db, err := postgres.OpenView(postgres.Config{URL: strings.TrimPrefix(os.Args[len(os.Args)-1], "--store=")})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2) //nolint:forbidigo // this is main
	}
	accounts := persistence.NewType("account", func(n int, e deposited) int { return n + e.Amount })
	accounts.Shards = 12
	deposit := persistence.Handle(accounts, "deposit", func(_, n int) ([]deposited, error) { return []deposited{{n}}, nil }, func(n int) int { return n })
	totals := projection.New(projection.Config[deposited, *sql.Tx]{
		Name: "totals", Source: accounts, View: projection.PostgreSQL(db),
		Schema: []string{"CREATE TABLE total (account TEXT PRIMARY KEY, amount BIGINT)"},
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[deposited]) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO total VALUES ($1, $2) ON CONFLICT (account) DO UPDATE SET amount = total.amount + $2", e.Entity, e.Event.Amount)
			return err
		},
	})
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Handle(m, "POST /accounts/{id}", deposit)
		return m
	}
	app.Main(holdfast.Config{Cluster: "totals", Entities: []sharding.Entity{accounts, totals}, HTTP: &holdfast.HTTP{Handler: routes}}, nil)
}
