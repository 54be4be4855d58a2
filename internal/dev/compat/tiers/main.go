// Command tiers is a service whose entities run only on nodes with the role backend. It is also built with the latest release.
package main

import (
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

func main() {
	accounts := persistence.NewState[int]("account")
	accounts.Role, accounts.Shards = "backend", 60
	deposit := persistence.Update(accounts, "deposit", func(sum, n int) (int, error) { return sum + n, nil }, func(sum int) int { return sum })
	// A room is not durable, so its count shows whether it has been restarted.
	rooms := sharding.NewType[int]("room")
	rooms.Role, rooms.Shards = "backend", 60
	enter := sharding.Handle(rooms, "enter", func(guests *int, n int) (int, error) {
		*guests += n
		return *guests, nil
	})
	var flags struct {
		Timeout time.Duration `arg:"--request-timeout" default:"50s" help:"Time limit of a request."`
	}
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Handle(m, "POST /accounts/{id}", deposit)
		api.Handle(m, "POST /rooms/{id}", enter)
		return http.TimeoutHandler(m, flags.Timeout, "timeout")
	}
	app.Main(holdfast.Config{Cluster: "tiers", Entities: []sharding.Entity{accounts, rooms}, HTTP: &holdfast.HTTP{Handler: routes}}, &flags)
}
