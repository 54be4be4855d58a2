package mark

import (
	"context"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// TenantsPrefix is followed by the name of a cluster. That row exists once the cluster has served a tenant.
const TenantsPrefix = journal.Reserved + "tenants/"

// Tenants is the record that a cluster has served a tenant.
type Tenants struct {
	Store   journal.Arbiter
	Cluster string
}

// Exists reports whether the store has the record.
func (t Tenants) Exists(ctx context.Context) (bool, error) {
	row, err := t.Store.ReadClaim(ctx, TenantsPrefix+t.Cluster)
	return row.Owner != "", err
}

// Create stores the record, unless it exists.
func (t Tenants) Create(ctx context.Context) error {
	_, _, err := t.Store.SwapClaim(ctx, TenantsPrefix+t.Cluster, 0, journal.Claim{Owner: "tenants"})
	return err
}
