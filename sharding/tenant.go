package sharding

import (
	"fmt"

	"github.com/holdfast-go/holdfast/internal/call/tenant"
)

// checkTenant rejects a call that leaves the caller's tenant. Calls between the entities of a transaction
// are exempt, because its steps were checked when it started.
func (r *Regions) checkTenant(from tenant.Scope, entityType, id string, m *MethodDef) error {
	if from == "" || m.Holds || from.Allows(entityType, id, r.cfg.StrictTenants) {
		return nil
	}
	refusal, _ := AsRefusal(ErrOtherTenant)
	refusal.Text = fmt.Sprintf("%s %q is outside the caller's tenant", entityType, id)
	return &refusal
}

// tenantFor returns the scope in which the entity runs a call that has arrived with the scope from.
func (e *entity) tenantFor(from tenant.Scope) tenant.Scope {
	if from == "" && e.host.slot.region.set.cfg.StrictTenants {
		return tenant.Owner(e.id)
	}
	return from
}
