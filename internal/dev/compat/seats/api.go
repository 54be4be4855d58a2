package main

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// patience is how long a request may take: as long as a whole update on a busy machine.
const patience = 5 * time.Minute

func api(node *holdfast.Node, db *sql.DB, purchases *workflow.Type[Order, Ticket]) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /shows/{id}", entity(node, openShow))
	mux.HandleFunc("GET /shows/{id}", entity(node, describe))
	mux.HandleFunc("GET /shows/{id}/seats", entity(node, seatPlan))
	mux.HandleFunc("GET /shows", handler(func(ctx context.Context, _ string, _ struct{}) (map[string]int, error) { return search(ctx, db) }))
	mux.HandleFunc("PUT /customers/{id}", entity(node, register))
	mux.HandleFunc("GET /customers/{id}", entity(node, readCustomer))
	mux.HandleFunc("DELETE /customers/{id}", entity(node, erase))
	mux.HandleFunc("PUT /purchases/{id}", handler(func(ctx context.Context, id string, o Order) (Ticket, error) { return purchases.Run(ctx, node, id, o) }))
	mux.HandleFunc("POST /payments/{id}", handler(func(ctx context.Context, id string, p Paid) (struct{}, error) {
		err := paid.Send(sharding.CommandID(ctx, "paid"), node, purchases, id, p)
		if errors.Is(err, workflow.ErrOver) {
			err = nil // told twice
		}
		return struct{}{}, err
	}))
	for pattern, h := range addedRoutes(node) {
		mux.HandleFunc(pattern, h)
	}
	return mux
}

// entity serves a method of entities.
func entity[Q, R any](node *holdfast.Node, m sharding.Method[Q, R]) http.HandlerFunc {
	return handler(func(ctx context.Context, id string, q Q) (R, error) { return m.Ask(ctx, node, id, q) })
}

// handler calls f with the id of the path, the body, and the client's idempotency key.
func handler[Q, R any](f func(ctx context.Context, id string, q Q) (R, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), patience)
		defer cancel()
		key, err := httpapi.IdempotencyKey(r)
		if key != "" {
			ctx = sharding.CommandID(ctx, key)
		}
		var q Q
		if err == nil && r.ContentLength != 0 {
			q, err = httpapi.DecodeJSON[Q](w, r, 0)
		}
		var v R
		if err == nil {
			v, err = f(ctx, r.PathValue("id"), q)
		}
		if refusal, ok := sharding.AsRefusal(err); ok {
			err = &httpapi.Problem{Status: http.StatusConflict, Code: refusal.Code, Detail: refusal.Text}
		}
		if err != nil {
			httpapi.WriteError(w, err)
			return
		}
		httpapi.WriteJSON(w, http.StatusOK, v)
	}
}
