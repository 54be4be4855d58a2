package bank

import (
	"context"
	"encoding/json"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// postedVersion is that of the stored event: version 1 had the amount only.
const postedVersion = 2

// Accounts is the accounts of all tenants as entities of a cluster. The id of
// one is "tenant/number".
type Accounts struct {
	// Type for the node to host.
	Type *persistence.Type[Account, Event]

	Deposit  sharding.Method[Deposit, Statement]
	Withdraw sharding.Method[Withdraw, Statement]
	Refund   sharding.Method[Refund, Statement]
	Void     sharding.Method[Void, Statement]
	Comment  sharding.Method[Comment, Statement]
	Balance  sharding.Method[GetBalance, Statement]
}

// NewAccounts returns the entity type and its methods. The names are those on
// the wire and in the journal: they stay when Go names change.
func NewAccounts() *Accounts {
	t := persistence.NewType("account", Account.Apply)
	persistence.EventVersion(t, "posted", postedVersion, upcastPosted)
	persistence.Event[Commented](t, "commented")
	return &Accounts{
		Type:     t,
		Deposit:  persistence.Handle(t, "deposit", Account.Deposit, Account.Statement),
		Withdraw: persistence.Handle(t, "withdraw", Account.Withdraw, Account.Statement),
		Refund:   persistence.Handle(t, "refund", Account.Refund, Account.Statement),
		Void:     persistence.Handle(t, "void", Account.Void, Account.Statement),
		Comment:  persistence.Handle(t, "comment", Account.Comment, Account.Statement),
		Balance:  persistence.Query(t, "balance", Account.Answer),
	}
}

func upcastPosted(_ uint16, payload []byte) (Posted, error) {
	p := Posted{Kind: Deposited, Balance: -1}
	err := json.Unmarshal(payload, &p)
	if p.Amount < 0 {
		p.Kind = Withdrawn
	}
	return p, err
}

// Client calls accounts wherever they are.
type Client struct {
	// Router carries the calls. It is set before the first one.
	Router sharding.Router
	// Accounts has the methods that the client calls.
	Accounts *Accounts
}

// Client returns a client that calls by way of a router: a node.
func (a *Accounts) Client(r sharding.Router) *Client { return &Client{Router: r, Accounts: a} }

// EntityID is the id of an account.
func EntityID(tenant, accountNo string) string { return tenant + "/" + accountNo }

// Balance returns the statement of an account.
func (c *Client) Balance(ctx context.Context, tenant, accountNo string) (Statement, error) {
	return c.Accounts.Balance.Ask(ctx, c.Router, EntityID(tenant, accountNo), GetBalance{})
}

// Deposit puts amount into an account, once for each key.
func (c *Client) Deposit(ctx context.Context, tenant, accountNo, key string, amount int64) (Statement, error) {
	return c.Accounts.Deposit.Ask(sharding.CommandID(ctx, key), c.Router, EntityID(tenant, accountNo), Deposit{amount, Origin{ID: key}})
}

// Withdraw takes amount from an account, once for each key.
func (c *Client) Withdraw(ctx context.Context, tenant, accountNo, key string, amount int64) (Statement, error) {
	return c.Accounts.Withdraw.Ask(sharding.CommandID(ctx, key), c.Router, EntityID(tenant, accountNo), Withdraw{amount, Origin{ID: key}})
}

// refund gives amount back of a withdrawal, once for each withdrawal. That of a
// remittance is the remittance's own to refund.
func (c *Client) refund(ctx context.Context, tenant, accountNo, key string, withdrawal Line, amount int64) (Statement, error) {
	switch {
	case withdrawal.Kind != Withdrawn:
		return Statement{}, rejected(ErrNotWithdrawal, "it is a %s", withdrawal.Kind)
	case withdrawal.Remittance != "":
		return Statement{}, rejected(ErrNotWithdrawal, "it belongs to remittance %s", withdrawal.Remittance)
	case amount > -withdrawal.Amount:
		return Statement{}, rejected(ErrRefundExceeds, "it took %d", -withdrawal.Amount)
	}
	return c.Accounts.Refund.Ask(sharding.CommandID(ctx, key), c.Router, EntityID(tenant, accountNo),
		Refund{Amount: amount, Of: withdrawal.Sequence, Origin: Origin{ID: key}})
}

// comment writes a comment on a line, or deletes it if the text is empty.
func (c *Client) comment(ctx context.Context, tenant, accountNo string, line uint64, text string) error {
	_, err := c.Accounts.Comment.Ask(ctx, c.Router, EntityID(tenant, accountNo), Comment{Of: line, Text: text})
	return err
}
