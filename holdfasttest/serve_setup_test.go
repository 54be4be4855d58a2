package holdfasttest

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// The first run leaves a workflow in the journal. The second resumes it, and must reach only the simulated provider.
func TestServeBeforeNodesStart(t *testing.T) {
	defer func(original http.RoundTripper) { http.DefaultTransport = original }(http.DefaultTransport)
	http.DefaultTransport = failingTransport{}

	charges := workflow.New("charge", func(ctx context.Context, w *workflow.Run, cents int) (string, error) {
		return workflow.Step(ctx, w, "charge", func(ctx context.Context) (string, error) {
			return api.Post[string](ctx, "https://provider.test/charges", sharding.Key(ctx), cents)
		})
	})
	store := memory.New()
	cfg := Config{Nodes: 1, Entities: []sharding.Entity{charges}, Configure: func(_ int, c *holdfast.Config) { c.Journal = store }}
	run := func(contacts int, f func(c *Cluster)) {
		if failure := runOnce(t, cfg, 1, func(c *Cluster) {
			f(c)
			if got := strings.Count(c.history.String(), "provider.test outside the simulation"); got != contacts {
				c.Errorf("the host was logged %d times, want %d", got, contacts)
			}
		}); failure != "" {
			t.Fatal(failure)
		}
	}

	run(1, func(c *Cluster) {
		if err := charges.Start(c.Context(), c, "1", 250); err != nil {
			c.Fatal(err)
		}
		time.Sleep(time.Second) // for multiple attempts
		if err := c.Node(0).Shutdown(c.Context()); err != nil {
			c.Fatal(err)
		}
	})

	cfg.Setup = func(_ context.Context, env *Env) error {
		time.Sleep(time.Hour) // each run's clock starts at the same time
		env.Serve("provider.test", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `"paid"`) }))
		return nil
	}
	run(0, func(c *Cluster) {
		if got, err := charges.Wait(c.Context(), c, "1"); got != "paid" {
			c.Errorf("got %q, %v, want the simulated response", got, err)
		}
	})
}

func TestServeInSetupWithoutHandler(t *testing.T) {
	cfg := Config{Setup: func(_ context.Context, env *Env) error {
		env.Serve("provider.test", nil)
		return nil
	}}
	if failure := runOnce(t, cfg, 1, func(*Cluster) {}); !strings.Contains(failure, "Serve requires a host name and a handler") {
		t.Errorf("got the failure %q, want one about the handler", failure)
	}
}
