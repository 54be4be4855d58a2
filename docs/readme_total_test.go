//go:build system

package docs

import (
	"context"
	"testing"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/testkit/faulttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// This file has the account of the README. Its names would collide with the tutorial's names in package docs_test.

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

func TestReadmeAccountKeepsTotal(t *testing.T) {
	cfg := holdfasttest.Config{Runs: 2, Entities: []sharding.Entity{accounts}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		faulttest.Send(c, 20, func(ctx context.Context, id string) error {
			_, err := add.Ask(sharding.CommandID(ctx, id), c, "alice", 5)
			return err
		})

		if got := faulttest.Must(read.Ask(c.Context(), c, "alice", struct{}{})); got.Balance != 100 {
			c.Errorf("got %d, want 100", got.Balance)
		}
	})
}
