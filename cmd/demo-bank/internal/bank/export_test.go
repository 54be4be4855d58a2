package bank

import (
	"context"

	"github.com/holdfast-go/holdfast/workflow"
)

// Transfer is the input of the workflows, which Transfers returns.
type Transfer = transfer

func (r *Remittances) Transfers() *workflow.Type[Transfer, struct{}] { return r.transfers }

// RefundLine refunds a withdrawal, even if it belongs to a remittance.
func (c *Client) RefundLine(ctx context.Context, tenant, accountNo string, line uint64, amount int64) error {
	_, err := c.Accounts.Refund.Ask(ctx, c.Router, EntityID(tenant, accountNo), Refund{Amount: amount, Of: line})
	return err
}
