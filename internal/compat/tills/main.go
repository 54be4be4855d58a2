// Command tills serves an erasable entity to authenticated users, through a method route and a function route. The
// test of idempotency keys in a mixed cluster also builds it with the latest release.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"reflect"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

func main() {
	var flags struct {
		Scoped  bool `arg:"--scoped" help:"Use the other scheme of command IDs in release 14."`
		Swapped bool `arg:"--swapped" help:"Serve /changing with a function."`
	}
	tills := persistence.NewType("till", func(sum, cents int) int { return sum + cents })
	tills.Shards = 8
	total := func(sum int) int { return sum }
	add := persistence.Handle(tills, "add", func(_, cents int) ([]int, error) { return []int{cents}, nil }, total)
	tip := persistence.Handle(tills, "tip", func(_, cents int) ([]int, error) { return []int{cents}, nil }, total)
	erase := persistence.Erase(tills, "erase", func(int, struct{}) ([]int, error) { return nil, nil }, total)
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n)
		m.Caller = func(r *http.Request) (api.Caller, error) {
			return api.Caller{Tenant: "shop", User: api.BearerToken(r)}, nil
		}
		// Release 14 nodes: only they have this field.
		if scoped := reflect.ValueOf(m).Elem().FieldByName("ScopedCommandIDs"); scoped.IsValid() {
			scoped.SetBool(flags.Scoped)
		}
		api.Handle(m, "POST /method/{id}", add)
		if flags.Swapped {
			api.HandleFunc(m, "POST /changing/{id}", tip.Ask)
		} else {
			api.Handle(m, "POST /changing/{id}", tip)
		}
		api.Handle(m, "POST /erase/{id}", erase)
		// The response differs each time the function runs.
		api.HandleFunc(m, "POST /function/{id}", func(ctx context.Context, r sharding.Router, id string, cents int) (string, error) {
			sum, err := add.Ask(ctx, r, id, cents)
			return fmt.Sprint(sum, " ", rand.Text()), err
		})
		throughNode := func(ctx context.Context, _ sharding.Router, id string, cents int) (int, error) {
			return add.Ask(ctx, n, id, cents)
		}
		api.HandleFunc(m, "POST /node/{id}", throughNode)

		// These routes belong to a service in which only a middleware would identify the users.
		open := api.New(n).Public()
		api.Handle(open, "POST /open/method/{id}", add)
		api.HandleFunc(open, "POST /open/function/{id}", add.Ask)
		api.HandleFunc(open, "POST /open/node/{id}", throughNode)
		m.Public().Handle("POST /open/", open)
		return m
	}
	app.Main(holdfast.Config{Cluster: "tills", Entities: []sharding.Entity{tills}, HTTP: &holdfast.HTTP{Handler: routes}}, &flags)
}
