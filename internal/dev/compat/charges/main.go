// Command charges is a service without any settings for updates. Its second release, which is built with the tag
// release2, adds a field to a request, removes another one, and adds a method.
package main

import (
	"maps"
	"net/http"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// account has the text of each entry, by its reference.
type account struct{ Entries map[string]string }

// booked is the same in both releases, so that either can show what the other has stored.
type booked struct{ Ref, Text string }

type accountType = persistence.Type[account, booked]

func (a account) apply(e booked) account {
	entries := map[string]string{e.Ref: e.Text}
	maps.Copy(entries, a.Entries)
	return account{entries}
}

func (a account) count() int { return len(a.Entries) }

func main() {
	accounts := persistence.NewType("account", account.apply)
	read := persistence.Query(accounts, "read", func(a account, _ struct{}) (map[string]string, error) { return a.Entries, nil })
	addRoutes := declareCommands(accounts)

	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Handle(m, "GET /accounts/{id}", read)
		addRoutes(m)
		return m
	}
	app.Main(holdfast.Config{Cluster: "charges", Entities: []sharding.Entity{accounts}, HTTP: &holdfast.HTTP{Handler: routes}}, nil)
}
