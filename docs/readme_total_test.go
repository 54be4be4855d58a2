//go:build system

package docs

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// This file has the account and the routes of the README. Its names would collide with the tutorial's names in package docs_test.

type Account struct {
	Balance int `json:"balance"`
}

func (a Account) read(struct{}) (Account, error) { return a, nil }
func (a Account) add(cents int) (Account, error) {
	if a.Balance+cents < 0 {
		return a, sharding.Reject("not-enough-money")
	}
	return Account{a.Balance + cents}, nil
}

var (
	accounts = persistence.NewState[Account]("account")
	read     = persistence.Query(accounts, "read", Account.read)
	add      = persistence.Update(accounts, "add", Account.add, func(a Account) Account { return a })
)

func routes(n *holdfast.Node) http.Handler {
	m := api.New(n).Public()
	api.Handle(m, "GET /accounts/{id}", read)
	api.Handle(m, "POST /accounts/{id}/deposits", add)
	return m
}

func TestReadmeAccountKeepsTotal(t *testing.T) {
	cfg := holdfasttest.Config{Runs: 2, StrictRetries: true, Entities: []sharding.Entity{accounts}, Handler: routes}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		faulttest.Send(c, 20, func(ctx context.Context, id string) error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			req := faulttest.Must(http.NewRequestWithContext(ctx, http.MethodPost, "http://localhost/accounts/alice/deposits", strings.NewReader("5")))
			req.Header.Set("Idempotency-Key", id)

			resp, err := c.Client().Do(req)
			if err != nil {
				return err
			}
			if resp.StatusCode != http.StatusOK {
				err = errors.New(resp.Status)
			}
			return errors.Join(err, resp.Body.Close())
		})

		if got := faulttest.Must(read.Ask(c.Context(), c, "alice", struct{}{})); got.Balance != 100 {
			c.Errorf("got %d, want 100", got.Balance)
		}
	})
}
