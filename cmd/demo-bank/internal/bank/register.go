package bank

import (
	"context"
	"errors"

	"github.com/holdfast-go/holdfast/sharding"
)

// ErrWorkflow is returned by Register.Status for a remittance that a workflow executes.
var ErrWorkflow = errors.New("bank: a workflow executes the remittance")

// Register records the IDs of all remittances, and executes those that were stored before the bank used
// workflows. Package legacy implements it. A new service would need only the workflow.
type Register interface {
	// Entities returns the entity types that the node must host.
	Entities() []sharding.Entity
	// Claim reserves an ID for q, and returns the prefix of the workflow's command IDs. If the ID belongs to
	// a legacy remittance, Claim waits like [Remittances.Remit], and returns an empty key and the remittance.
	Claim(ctx context.Context, entity string, q Remit) (key string, stored Remittance, err error)
	// Status returns a legacy remittance, ErrWorkflow or ErrNoRemittance.
	Status(ctx context.Context, entity string) (Remittance, error)
	// Resolve applies an admin operation to a legacy remittance.
	Resolve(ctx context.Context, entity string, q Resolve) (Remittance, error)
}
