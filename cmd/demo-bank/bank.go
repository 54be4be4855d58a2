package main

import (
	"context"
	"io"
	"net/http"
	"strconv"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/api"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/legacy"
	"github.com/holdfast-go/holdfast/sharding"
)

// service holds the parts of the bank that a node hosts.
type service struct {
	entities []sharding.Entity
	// handler creates the HTTP API for a node.
	handler func(n *holdfast.Node) http.Handler
	// management holds the bank's own routes on the management port.
	management map[string]http.Handler
	// view is the projection among the entities, nil if there is none.
	view sharding.Entity
	// close releases the resources that the node does not own.
	close func() error
}

// newBank creates the bank's entities, view and routes.
func (c *serveFlags) newBank(ctx context.Context, env *app.Env) (*service, error) {
	cfg, logger := env.Config, env.Config.Logger
	tenant, err := c.newTenantCheck(logger)
	if err != nil {
		return nil, err
	}
	operator, err := newOperatorCheck(cfg.Management, logger)
	if err != nil {
		return nil, err
	}

	accounts := bank.NewAccounts()
	client := accounts.Client(nil) // its Router is set when the node starts
	ledger := &bank.Ledger{Client: client, Journal: cfg.Journal}
	events, metrics := remitMetrics()
	remitting := c.remitConfig(logger, events)
	remittances, err := bank.NewRemittances(remitting, ledger, legacy.New(remitting, ledger))
	if err != nil {
		return nil, err
	}

	var node *holdfast.Node // set before the first request
	routes, err := api.New(api.Config{
		Bank: ledger, Remittances: remittances, Tenant: tenant, Operator: operator, Timeout: c.RequestTimeout,
		Node: func() string { return string(node.Self().ID) },
		Owner: func(tenant, no string) string {
			return string(node.Owner(accounts.Type.Name(), bank.EntityID(tenant, no)))
		},
		Peers: c.APIPeers, Management: strconv.Itoa(cfg.ManagementPort), Version: cfg.AppVersion, Commit: commitHash(), Logger: logger,
	})
	if err != nil {
		return nil, err
	}

	b := &service{
		entities: append([]sharding.Entity{accounts.Type}, remittances.Entities()...),
		close:    func() error { return nil },
		handler: func(n *holdfast.Node) http.Handler {
			client.Router, node = n, n
			return routes(n)
		},
		management: map[string]http.Handler{
			bankMetricsPath: metrics, "/version": textHandler(cfg.AppVersion), "/commit-hash": textHandler(commitHash()),
		},
	}

	view, err := openStatements(ctx, env.Store, accounts)
	if err != nil {
		return nil, err
	}
	if view != nil {
		ledger.View, b.view, b.close = view, view.Entity, view.Close
		b.entities = append(b.entities, view.Entity)
	}
	return b, nil
}

// textHandler serves one line of text.
func textHandler(text string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = io.WriteString(w, text+"\n") // fails only if the client has disconnected
	})
}
