// From-pekko is the Apache Pekko bank in the directory pekko, ported to Holdfast. Its command "import" copies the
// accounts and customers from Pekko's journal. It is the example for docs/how-to/coming-from-akka.md.
package main

import (
	"context"
	"net/http"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/sharding"
)

func main() { program().Main() }

func program() app.Program {
	cfg := holdfast.Config{Cluster: "ledger", HTTP: &holdfast.HTTP{Handler: routes}}
	cfg.Management.AllowEntityCalls = true // for the method "correct"
	importing := &importCmd{}
	return app.Program{
		Config: cfg,
		Setup:  setUp,
		Commands: []app.Command{
			{Name: "import", Help: "Import Pekko's journal.", Flags: importing, Import: importing.run},
		},
	}
}

func setUp(ctx context.Context, env *app.Env) error {
	opened, view, err := env.OpenView(ctx)
	if err != nil {
		return err
	}
	db = opened
	env.Config.Entities = []sharding.Entity{accounts, customers, transfers, newStatements(view)}
	return nil
}

func routes(node *holdfast.Node) http.Handler {
	m := api.New(node).Public()
	api.Handle(m, "GET /accounts/{id}", balance)
	api.Handle(m, "POST /accounts/{id}/deposits", deposit)
	api.Handle(m, "POST /accounts/{id}/withdrawals", withdraw)
	api.HandleFunc(m, "GET /accounts/{id}/statement", statement)
	api.Handle(m, "GET /customers/{id}", profile)
	api.Handle(m, "PUT /customers/{id}", move)
	api.Workflow(m, "/transfers/{id}", transfers)
	return m
}
