// Command waits runs workflows that wait for a child, a slot and a provider that is down. It is also built with
// the latest release.
package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

func main() {
	slots := workflow.NewLimit("slots", func(string) int { return 1 })
	// The provider is a file, and is down until that exists.
	payments := workflow.New("payment", func(ctx context.Context, w *workflow.Run, provider string) (string, error) {
		return workflow.Step(ctx, w, "pay", func(context.Context) (string, error) {
			<-time.After(20 * time.Millisecond)
			f, err := os.OpenFile(provider, os.O_APPEND|os.O_WRONLY, 0)
			if err != nil {
				return "", err
			}
			_, err = fmt.Fprintln(f, w.ID())
			return w.ID(), errors.Join(err, f.Close())
		}, slots.For("all"))
	})
	orders := workflow.New("order", func(ctx context.Context, w *workflow.Run, provider string) (string, error) {
		return payments.Run(ctx, w, w.ID(), provider)
	})
	payments.Backoff, payments.Shards, orders.Shards = 4*time.Second, 12, 7
	routes := func(n *holdfast.Node) http.Handler {
		press(n)
		m := api.New(n).Public()
		api.Workflow(m, "/orders/{id}", orders)
		mux := http.NewServeMux()
		mux.Handle("/", m)
		mux.HandleFunc("GET /histories/{id}", func(w http.ResponseWriter, r *http.Request) {
			history, _ := payments.Export(r.Context(), n, r.PathValue("id")) // the test asks again
			_, _ = w.Write(history)
		})
		return mux
	}
	app.Main(holdfast.Config{Cluster: "waits", Entities: []sharding.Entity{orders, payments, slots}, HTTP: &holdfast.HTTP{Handler: routes}}, nil)
}
