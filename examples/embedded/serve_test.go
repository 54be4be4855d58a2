package main

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestRepeatedUsageCountsOnce(t *testing.T) {
	cfg := holdfasttest.Config{
		Nodes: 1, Runs: 1, StrictRetries: true, Entities: []sharding.Entity{meters}, Handler: routes,
		Configure: func(_ int, c *holdfast.Config) { c.Roles = []string{"api"} },
	}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		for _, step := range []struct{ key, total string }{{"a", "3"}, {"a", "3"}, {"b", "6"}} {
			req := faulttest.Must(http.NewRequestWithContext(c.Context(), http.MethodPost, "http://localhost/meters/acme", strings.NewReader("3")))
			req.Header.Set("Idempotency-Key", step.key)
			resp, err := c.Client().Do(req)
			if err != nil {
				c.Fatal(err)
			}

			body, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if err != nil || strings.TrimSpace(string(body)) != step.total {
				c.Errorf("key %s: got %s, %v, want %s", step.key, body, err, step.total)
			}
		}
	})
}
