// Command meters stores as many readings as a request asks for, so that a test can create long histories quickly.
package main

import (
	"net/http"
	"slices"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

type (
	meter struct{ Total int }
	read  struct {
		Units  int
		Sensor string
	}
)

func main() {
	meters := persistence.NewType("meter", func(m meter, e read) meter { return meter{m.Total + e.Units} })
	add := persistence.Handle(meters, "add", func(_ meter, n int) ([]read, error) {
		return slices.Repeat([]read{{1, "north-wing-17"}}, n), nil
	}, func(m meter) int { return m.Total })

	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Handle(m, "POST /meters/{id}", add)
		return m
	}
	app.Main(holdfast.Config{Cluster: "meters", Entities: []sharding.Entity{meters}, HTTP: &holdfast.HTTP{Handler: routes}}, nil)
}
