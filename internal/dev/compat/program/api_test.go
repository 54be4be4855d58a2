package program

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// TestPackageAPI uses package api and the stream support of holdfasttest, which release 4 added.
func TestPackageAPI(t *testing.T) {
	accounts, transfers, pay, _ := newTransfers()
	balance := persistence.Query(accounts, "read", func(a account, _ struct{}) (account, error) { return a, nil })
	deposits := api.Events(accounts, func(a account) any { return a }, func(r persistence.Recorded[deposited]) any { return r.Event })
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		m.Title = "bank"
		m.Status(http.StatusPaymentRequired, errShort)
		api.Handle(m, "GET /accounts/{id}", balance)
		api.Handle(m, "POST /accounts/{id}/deposits", pay)
		api.HandleFunc(m, "POST /accounts/{id}/doubled", func(ctx context.Context, r sharding.Router, id string, d deposit) (int, error) {
			return pay.Ask(ctx, r, id, deposit{2 * d.Amount})
		})
		api.Follow(m, "GET /accounts/{id}/events", deposits)
		api.Workflow(m, "/transfers/{id}", transfers)
		return m
	}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{accounts, transfers}, Handler: routes}, func(c *holdfasttest.Cluster) {
		for i, tt := range []struct {
			method, path, key, body string
			status                  int
			want                    string
		}{
			{"POST", "/accounts/alice/deposits", "first", `{"Amount":100}`, 200, "100"},
			{"POST", "/accounts/alice/deposits", "first", `{"Amount":100}`, 200, "100"},
			{"POST", "/accounts/alice/deposits", "first", `{"Amount":5}`, 422, `"mayHaveRun"`},
			{"POST", "/accounts/alice/deposits", "", `{"Amount":0}`, 409, "amount-not-positive"},
			{"POST", "/accounts/alice/doubled", "second", `{"Amount":10}`, 200, "120"},
			{"POST", "/accounts/alice/doubled", "second", `{"Amount":10}`, 200, "120"},
			{"PUT", "/transfers/t1", "", `{"From":"alice","To":"bob","Amount":30}`, 200, `"t1"`},
			{"PUT", "/transfers/t2", "", `{"From":"alice","To":"bob","Amount":300}`, 402, "short-balance"},
			{"GET", "/accounts/alice", "", "", 200, `{"Balance":90}`},
			{"GET", "/openapi.json", "", "", 200, "/accounts/{id}/deposits"},
		} {
			req, err := http.NewRequestWithContext(c.Context(), tt.method, "http://bank"+tt.path, strings.NewReader(tt.body))
			if err != nil {
				c.Fatal(err)
			}
			req.Header.Set("Content-Type", "application/json")
			if tt.key != "" {
				req.Header.Set("Idempotency-Key", tt.key)
			}
			resp, err := c.Client().Do(req)
			if err != nil {
				c.Fatal(err)
			}
			body, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if err != nil || resp.StatusCode != tt.status || !strings.Contains(string(body), tt.want) {
				c.Errorf("request %d: got %d %s, %v; want %d and %s", i, resp.StatusCode, body, err, tt.status, tt.want)
			}
		}
		f := c.Follow("/accounts/bob/events")
		defer f.Close()
		f.Await(func(e holdfasttest.Event) bool { return e.Name == "state" && e.Data == `{"Balance":30}` })
		if _, err := pay.Ask(c.Context(), c, "bob", deposit{7}); err != nil {
			c.Fatal(err)
		}
		f.Await(func(e holdfasttest.Event) bool { return e.ID == "2" && e.Data == `{"Amount":7}` })
	})
}
