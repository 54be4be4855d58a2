package bank

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// postedVersion is the version of the stored Posted event. Version 1 had only the amount.
const postedVersion = 2

// Accounts holds the account entity type and its methods. Entity IDs have the form "tenant/number".
type Accounts struct {
	// Type is the entity type that the node must host.
	Type *persistence.Type[Account, Event]

	Deposit  sharding.Method[Deposit, Statement]
	Withdraw sharding.Method[Withdraw, Statement]
	Refund   sharding.Method[Refund, Statement]
	Void     sharding.Method[Void, Statement]
	Comment  sharding.Method[Comment, Statement]
	Balance  sharding.Method[GetBalance, Statement]
}

// NewAccounts declares the entity type and its methods. The names in quotes appear in messages and in the
// journal, so they must not change.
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

// upcastPosted decodes version 1 of Posted. The sign of the amount determines the kind, and the balance is unknown.
func upcastPosted(_ uint16, payload []byte) (Posted, error) {
	p := Posted{Kind: Deposited, Balance: -1}
	err := json.Unmarshal(payload, &p)
	if p.Amount < 0 {
		p.Kind = Withdrawn
	}
	return p, err
}

// Client calls accounts on any node.
type Client struct {
	// Router delivers the calls. It must be set before the first call.
	Router sharding.Router
	// Accounts has the methods that the client calls.
	Accounts *Accounts
}

// Client returns a client that sends its calls through r, which is usually a node.
func (a *Accounts) Client(r sharding.Router) *Client { return &Client{Router: r, Accounts: a} }

// EntityID returns the entity ID of an account.
func EntityID(tenant, accountNo string) string { return tenant + "/" + accountNo }

// ForTenant returns the context for calls to the entities of a tenant. Package api escapes "%" in a tenant's
// prefix, but the bank's stored IDs do not, so the node's tenant check would reject such a tenant's own entities.
// Turning the check off is safe, because EntityID adds the tenant to every ID.
func ForTenant(ctx context.Context, tenant string) context.Context {
	if strings.Contains(tenant, "%") {
		return api.AnyTenant(ctx)
	}
	return ctx
}

// Balance returns the statement of an account.
func (c *Client) Balance(ctx context.Context, tenant, accountNo string) (Statement, error) {
	return c.Accounts.Balance.Ask(ForTenant(ctx, tenant), c.Router, EntityID(tenant, accountNo), GetBalance{})
}

// Deposit puts amount into an account, once for each key.
func (c *Client) Deposit(ctx context.Context, tenant, accountNo, key string, amount int64) (Statement, error) {
	return c.Accounts.Deposit.Ask(sharding.CommandID(ForTenant(ctx, tenant), key), c.Router, EntityID(tenant, accountNo), Deposit{amount, Origin{ID: key}})
}

// Withdraw takes amount from an account, once for each key.
func (c *Client) Withdraw(ctx context.Context, tenant, accountNo, key string, amount int64) (Statement, error) {
	return c.Accounts.Withdraw.Ask(sharding.CommandID(ForTenant(ctx, tenant), key), c.Router, EntityID(tenant, accountNo), Withdraw{amount, Origin{ID: key}})
}

// refund returns amount of a withdrawal to the account, at most once per withdrawal. It rejects a withdrawal
// that belongs to a remittance, because only the remittance may refund it.
func (c *Client) refund(ctx context.Context, tenant, accountNo, key string, withdrawal Line, amount int64) (Statement, error) {
	switch {
	case withdrawal.Kind != Withdrawn:
		return Statement{}, rejectionError(ErrNotWithdrawal, "it is a %s", withdrawal.Kind)
	case withdrawal.Remittance != "":
		return Statement{}, rejectionError(ErrNotWithdrawal, "it belongs to remittance %s", withdrawal.Remittance)
	case amount > -withdrawal.Amount:
		return Statement{}, rejectionError(ErrRefundExceeds, "it took %d", -withdrawal.Amount)
	}
	return c.Accounts.Refund.Ask(sharding.CommandID(ForTenant(ctx, tenant), key), c.Router, EntityID(tenant, accountNo),
		Refund{Amount: amount, Of: withdrawal.Sequence, Origin: Origin{ID: key}})
}

// comment writes a comment on a line, or deletes it if the text is empty.
func (c *Client) comment(ctx context.Context, tenant, accountNo string, line uint64, text string) error {
	_, err := c.Accounts.Comment.Ask(ForTenant(ctx, tenant), c.Router, EntityID(tenant, accountNo), Comment{Of: line, Text: text})
	return err
}
