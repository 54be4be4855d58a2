package main

import (
	"net/http"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

var (
	pages = persistence.NewState[int]("page")
	visit = persistence.Update(pages, "visit", func(n, more int) (int, error) { return n + more, nil }, func(n int) int { return n })
)

func routes(n *holdfast.Node) http.Handler {
	m := api.New(n).Public()
	api.Handle(m, "POST /pages/{id}/visits", visit)
	return m
}

func main() {
	// The deployment must work although these are not the ports that it uses.
	app.Main(holdfast.Config{
		Cluster: "page-visits", Entities: []sharding.Entity{pages},
		HTTP: &holdfast.HTTP{Addr: "127.0.0.1:8080", Handler: routes}, ManagementPort: 8081,
	}, nil)
}
