package program

import (
	"context"
	"io"
	"net/http"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// TestServiceFromSetup uses a method and a setting that release 11 added. An entity calls a service that was simulated
// before the nodes started.
func TestServiceFromSetup(t *testing.T) {
	quotes := sharding.NewType[struct{}]("quote")
	fetch := sharding.HandleContext(quotes, "fetch", func(ctx context.Context, id string, _ *struct{}, _ struct{}) (float64, error) {
		return api.Post[float64](ctx, "https://rates.example/"+id, "", nil)
	})

	holdfasttest.Run(t, holdfasttest.Config{
		Runs: 1, Entities: []sharding.Entity{quotes},
		Configure: func(_ int, c *holdfast.Config) { c.SplitBrain.MaxVoters = 7 },
		Setup: func(_ context.Context, env *holdfasttest.Env) error {
			env.Serve("rates.example", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "1.08") }))
			return nil
		},
	}, func(c *holdfasttest.Cluster) {
		if got, err := fetch.Ask(c.Context(), c, "eur", struct{}{}); got != 1.08 || err != nil {
			c.Errorf("got %v, %v; want 1.08", got, err)
		}
	})
}
