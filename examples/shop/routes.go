package main

import (
	_ "embed"
	"errors"
	"net/http"
	"net/url"

	"github.com/golang-jwt/jwt/v5"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/persistence"
)

//go:embed page.html
var page []byte

func routes(n *holdfast.Node) http.Handler {
	m := api.New(n)
	m.Caller = authenticate(false)
	m.Status(http.StatusNotFound, errNoOrder)
	own, staff := m.With(func(next http.Handler) http.Handler { return withRateLimit(n, next) }), m.WithOptions(api.Options{})
	own.ID = func(r *http.Request) (string, error) { return ownID(api.CallerOf(r.Context()), r.PathValue("id")), nil }
	staff.Caller = authenticate(true)

	api.Handle(m, "GET /stock/{id}", readStock)
	api.Handle(own, "GET /cart", readCart)
	api.Handle(own, "PUT /cart/{sku}", putInCart)
	api.Handle(own, "GET /orders/{id}", readOrder)
	api.HandleFunc(own, "PUT /orders/{id}", checkOut)
	api.HandleFunc(staff, "GET /orders", search)
	api.Handle(staff, "POST /stock/{id}/corrections", correct)
	api.Follow(staff, "GET /stock/{id}/history", api.Events(stocks, func(s Stock) any { return s }, func(e persistence.Recorded[Movement]) any { return e.Event }))
	m.Public().HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(page) })
	return m
}

// ownID returns the ID, within the tenant, of an entity that belongs to one customer.
func ownID(c api.Caller, id string) string { return url.PathEscape(c.User) + "/" + id }

// claims are the contents of a token from the login service.
type claims struct {
	jwt.RegisteredClaims

	Tenant string `json:"tenant"`
	Staff  bool   `json:"staff,omitempty"`
}

func authenticate(staffOnly bool) func(*http.Request) (api.Caller, error) {
	return func(r *http.Request) (api.Caller, error) {
		var c claims
		key := func(*jwt.Token) (any, error) { return []byte(flags.Secret), nil }
		_, err := jwt.ParseWithClaims(api.BearerToken(r), &c, key, jwt.WithValidMethods([]string{"HS256"}), jwt.WithExpirationRequired())
		if err != nil || c.Tenant == "" || c.Subject == "" {
			return api.Caller{}, errors.New("the token must be valid and have a tenant and a subject")
		}
		if staffOnly && !c.Staff {
			return api.Caller{}, &httpapi.Problem{Status: http.StatusForbidden, Code: "staff-only"}
		}
		return api.Caller{Tenant: c.Tenant, User: c.Subject}, nil
	}
}
