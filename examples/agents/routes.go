package main

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/sharding"
)

// admin is the user who can change a tenant's plan.
const admin = "admin"

//go:embed page.html
var page string

func routes(n *holdfast.Node) http.Handler {
	m := api.New(n)
	m.Caller, m.Security = authenticate, api.Security{Scheme: "Bearer"}
	m.Status(http.StatusPaymentRequired, errNoCredits)
	m.Status(http.StatusGone, errErased)
	m.Public().HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, page) })
	api.HandleFunc(m, "GET /provider", func(context.Context, sharding.Router, string, struct{}) (string, error) { return model.Label(), nil })
	api.HandleFunc(m, "GET /sessions", listSessions)
	api.HandleFunc(m, "DELETE /me", func(ctx context.Context, r sharding.Router, _ string, _ struct{}) (struct{}, error) {
		return struct{}{}, erasures.Start(ctx, r, me(ctx), struct{}{})
	})

	own := m.WithOptions(api.Options{})
	own.ID = ownID
	api.Handle(own, "GET /sessions/{id}", readSession)
	api.HandleFunc(own, "POST /sessions/{id}/messages", send)
	api.Handle(own, "POST /sessions/{id}/approval", decide)
	api.Handle(own, "POST /sessions/{id}/stop", stop)
	api.Output(own, "GET /turns/{id}/tokens", turns, tokens)

	account := m.WithOptions(api.Options{})
	account.ID = func(r *http.Request) (string, error) {
		if r.Method == http.MethodPost && api.CallerOf(r.Context()).User != admin {
			return "", &httpapi.Problem{Status: http.StatusForbidden, Code: "not-admin", Detail: "only the tenant's admin can change the plan"}
		}
		return "account", nil
	}
	api.Handle(account, "GET /account", readAccount)
	api.HandleFunc(account, "POST /account/plan", changePlan)
	return m
}

// me returns the ID of the caller's user.
func me(ctx context.Context) string {
	c := api.CallerOf(ctx)
	return c.Scope(c.User)
}

// ownID puts the user's name into an ID, so that users cannot reach each other's sessions and turns.
func ownID(r *http.Request) (string, error) {
	name := r.PathValue("id")
	if strings.Contains(name, "/") {
		return "", &httpapi.Problem{Status: http.StatusBadRequest, Code: "bad-name", Detail: "a name must not contain a slash"}
	}
	return api.CallerOf(r.Context()).User + "/" + name, nil
}

// token returns the bearer token of a user. A real service would use its login provider instead.
func token(tenant, user string) string {
	claim := tenant + "." + user
	signature := hmac.New(sha256.New, []byte(secret))
	signature.Write([]byte(claim))
	return claim + "." + base64.RawURLEncoding.EncodeToString(signature.Sum(nil))
}

func authenticate(r *http.Request) (api.Caller, error) {
	got := api.BearerToken(r)
	tenant, rest, _ := strings.Cut(got, ".")
	user, _, _ := strings.Cut(rest, ".")
	if tenant == "" || user == "" || strings.Contains(user, "/") || !hmac.Equal([]byte(got), []byte(token(tenant, user))) {
		return api.Caller{}, errors.New("the token is invalid")
	}
	return api.Caller{Tenant: tenant, User: user}, nil
}
