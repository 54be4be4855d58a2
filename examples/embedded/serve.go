package main

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/sharding"
)

// serve runs a node and the HTTP server until ctx is done or either of them fails.
func serve(ctx context.Context, cfg holdfast.Config, db *sql.DB, addr string) error {
	cfg.Roles = []string{"api"}
	cfg.Entities = []sharding.Entity{meters, usageView(db)}
	node, err := holdfast.Start(ctx, cfg)
	if err != nil {
		return err
	}
	server := &http.Server{Addr: addr, Handler: routes(node), ReadHeaderTimeout: 5 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()

	select {
	case <-ctx.Done(): // SIGTERM
	case <-node.Done():
		err = node.Err()
	case err = <-failed:
	}

	stopping := context.WithoutCancel(ctx)
	draining, cancel := context.WithTimeout(stopping, 20*time.Second)
	defer cancel()
	err = errors.Join(err, server.Shutdown(draining))
	return errors.Join(err, node.Shutdown(stopping))
}

func routes(node *holdfast.Node) http.Handler {
	mux := http.NewServeMux() // stands in for the service's own router
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, r *http.Request) {
		if ready, _ := node.Ready(r.Context()); !ready {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	metering := api.New(node).Public()
	api.Handle(metering, "POST /meters/{id}", record)
	mux.Handle("/meters/", metering)
	return mux
}
