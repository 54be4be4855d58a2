// Command payouts calls a payment provider from every kind of background work. The tests of restores and failovers
// run it. It is also built with the latest release.
package main

import (
	"context"
	"crypto/rand"
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// provider holds the flags of the program.
type provider struct {
	URL string `arg:"--provider" help:"URL of the payment provider."`
}

// call sends a request with the key of ctx. The provider rejects the path "gate" to delay the work that follows.
func (p *provider) call(ctx context.Context, path string) error {
	_, err := api.Post[struct{}](ctx, p.URL+"/"+path, sharding.Key(ctx), struct{}{})
	return err
}

// order is the state and the event of an order.
type order struct {
	Name string    `json:"name"`
	Due  time.Time `json:"due,omitzero"`
}

func main() {
	var p provider
	orders := persistence.NewType("order", func(_, o order) order { return o })
	name := func(o order) string { return o.Name }
	place := persistence.HandlePure(orders, "place", func(r persistence.Result[order], name string) ([]order, error) {
		return []order{{name, r.Now}}, nil
	}, func(r persistence.Result[order]) string { return r.State.Name })
	read := persistence.Query(orders, "read", func(o order, _ struct{}) (string, error) { return name(o), nil })
	persistence.Erase(orders, "erase", func(order, struct{}) ([]order, error) { return nil, nil }, name)
	persistence.Remind(orders, func(o order) []persistence.Reminder {
		if o.Due.IsZero() {
			return nil
		}
		return []persistence.Reminder{{Name: "fee", Due: o.Due}}
	}, func(ctx context.Context, r persistence.Result[order], _ persistence.Reminder) ([]order, error) {
		if err := p.call(ctx, "gate"); err != nil {
			return nil, err
		}
		return []order{{Name: r.State.Name}}, p.call(ctx, "fee/"+r.ID)
	})
	payouts := workflow.New("payout", func(ctx context.Context, w *workflow.Run, _ struct{}) (struct{}, error) {
		return workflow.Step(ctx, w, "pay", func(ctx context.Context) (struct{}, error) {
			if err := p.call(ctx, "gate"); err != nil {
				return struct{}{}, err
			}
			return struct{}{}, p.call(ctx, "payout/"+w.ID())
		})
	})
	paying := projection.React("paying", orders, projection.FromNow(), func(ctx context.Context, r sharding.Router, e projection.Envelope[order]) error {
		if e.Event.Due.IsZero() {
			return nil
		}
		if err := p.call(ctx, "gate"); err != nil {
			return err
		}
		return payouts.Start(ctx, r, e.Entity, struct{}{})
	})
	orders.Shards, payouts.Shards, payouts.Backoff = 4, 4, time.Second
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Handle(m, "POST /orders/{id}", place)
		api.Handle(m, "GET /orders/{id}", read)
		// The response has read a workflow, and differs each time the function runs.
		api.HandleFunc(m, "POST /payouts/{id}", func(ctx context.Context, r sharding.Router, id string, _ struct{}) (string, error) {
			if err := payouts.Start(ctx, r, id, struct{}{}); err != nil {
				return "", err
			}
			_, err := payouts.Status(sharding.Live(ctx), r, id)
			return rand.Text(), err
		})
		return m
	}
	app.Main(holdfast.Config{Cluster: "payouts", Entities: []sharding.Entity{orders, payouts, paying}, HTTP: &holdfast.HTTP{Handler: routes}}, &p)
}
