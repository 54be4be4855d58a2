package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// Each route that writes takes effect once, although its function is retried and the client repeats the request.
func TestRoutesWithStrictRetries(t *testing.T) {
	flags := &serveFlags{
		Tenants: app.List{"tenant-a"}, RequestTimeout: 10 * time.Second,
		RemittanceDeadline: time.Minute, RemittanceAttempts: 20, RemittanceBackoff: time.Second,
	}
	var b *service
	cfg := holdfasttest.Config{
		Nodes: 1, Runs: 1, StrictRetries: true,
		Configure: func(_ int, c *holdfast.Config) {
			c.Journal = memory.New() // the bank reads histories from it
			b = faulttest.Must(flags.newBank(t.Context(), &app.Env{Config: c}))
			c.Entities, c.StrictTenants = b.entities, true
		},
		Handler: func(n *holdfast.Node) http.Handler { return b.handler(n) },
	}

	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		for _, step := range []struct{ route, key, body, want string }{
			{"POST /accounts/1/deposit", "d", `{"amount":100}`, `"balance":100`},
			{"POST /accounts/1/withdraw", "w", `{"amount":30}`, `"balance":70`},
			{"PUT /accounts/1/refund", "f", `{"amount":10,"withdrawalTransactionId":"w"}`, `"balance":80`},
			{"PUT /accounts/1/transactions/d/comment", "c", `{"comment":"mine"}`, "status 20"},
			{"GET /accounts/1/transactions/d", "", "", `"comment":"mine"`},
			{"PUT /remittance/r", "r", `{"sourceAccountNo":"1","destinationAccountNo":"2","amount":5}`, `"status":"succeeded"`},
			{"GET /accounts/1", "", "", `"balance":75`},
			{"GET /accounts/2", "", "", `"balance":5,`},
		} {
			method, path, _ := strings.Cut(step.route, " ")
			for range 2 {
				req := faulttest.Must(http.NewRequestWithContext(c.Context(), method, "http://localhost"+path, strings.NewReader(step.body)))
				req.Header.Set("X-Tenant-Id", "tenant-a")
				if step.key != "" {
					req.Header.Set("Idempotency-Key", step.key)
				}
				resp, err := c.Client().Do(req)
				if err != nil {
					c.Fatal(err)
				}

				got := fmt.Sprintf("status %d %s", resp.StatusCode, faulttest.Must(io.ReadAll(resp.Body)))
				_ = resp.Body.Close()
				if !strings.Contains(got, step.want) {
					c.Errorf("%s: got %s, want %s", step.route, got, step.want)
				}
			}
		}
	})
}
