// Command devices has one entity for each WebSocket, which counts the socket's messages. It uses default settings.
package main

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

type flags struct {
	RequestTimeout time.Duration `arg:"--request-timeout" default:"10s" help:"Time limit for a call."`
}

func main() {
	var f flags
	// Package fleet waits for the shards of a type with this name.
	devices := persistence.NewType("account", func(count, n int) int { return count + n })
	add := persistence.Handle(devices, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(count int) int { return count })
	outbox := persistence.Query(devices, "outbox", func(count, _ int) ([]api.Numbered[int], error) {
		return []api.Numbered[int]{{Message: count}}, nil
	})
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		m.Timeout = f.RequestTimeout
		api.Socket(m, "GET /devices/{id}", api.SocketConfig[int, int, int]{
			Send: outbox,
			Receive: func(ctx context.Context, r sharding.Router, id string, _, n int) (*int, error) {
				// Each device sends a number only once. Without an ID, a failover could leave the result unknown.
				_, err := add.Ask(sharding.CommandID(ctx, strconv.Itoa(n)), r, id, n)
				return nil, err
			},
		})
		return m
	}
	app.Main(holdfast.Config{Cluster: "memory", Entities: []sharding.Entity{devices}, HTTP: &holdfast.HTTP{Handler: routes}}, &f)
}
