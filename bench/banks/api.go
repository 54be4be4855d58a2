package main

import (
	"net/http"

	"github.com/holdfast-go/holdfast/api"
)

// routes serves the bank as the manual teaches. The bearer token is the user's name, so that no bank spends time on
// checking credentials.
func (e *entities) routes() http.Handler {
	m := api.New(e.node)
	m.Caller = func(r *http.Request) (api.Caller, error) { return api.Caller{User: api.BearerToken(r)}, nil }
	api.Handle(m, "GET /accounts/{id}", e.balance)
	api.Handle(m, "POST /accounts/{id}/deposit", e.deposit)
	return m
}
