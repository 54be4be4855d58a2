package management

import (
	"context"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/internal/call/tenant"
	"github.com/holdfast-go/holdfast/internal/record/period"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// tenantStep is the number of IDs that one step of a search through the tenants reads.
const tenantStep = 100

// idsInTenants returns a page of the IDs that consist of any tenant's prefix and id, or only of id. The entities need not
// exist. It skips the other IDs of each tenant, and takes up to limit steps.
func idsInTenants(
	ctx context.Context, store journal.Journal, entityType, id string, from journal.Cursor, limit int,
) (journal.IDPage, error) {
	index, ok := journal.As[journal.IDLister](store)
	if !ok {
		page, err := journal.ListIDs(ctx, store, entityType, "", from, limit)
		page.IDs = slices.DeleteFunc(page.IDs, func(found string) bool { return found != string(tenant.Owner(found))+id })
		return page, err
	}

	page := journal.IDPage{Next: from}
	for steps := 0; steps < limit && len(page.IDs) < limit; steps++ {
		ids, err := index.ListIDs(ctx, entityType, string(page.Next), tenantStep)
		if err != nil {
			return page, err
		}

		for _, found := range ids {
			prefix := string(tenant.Owner(found))
			if candidate := prefix + id; (prefix != "" || found == id) && len(candidate) <= journal.MaxStreamID {
				page.IDs = append(page.IDs, candidate)
			}
			page.Next = journal.Cursor(found + "\x01")
			if prefix != "" {
				page.Next = journal.Cursor(strings.TrimSuffix(prefix, "/") + "0") // the character after the slash
			}
		}
		page.IDs = slices.Compact(page.IDs)
		if len(ids) < tenantStep {
			page.Next = ""
			break
		}
	}
	return page, nil
}

// commandSender is implemented for workflows.
type commandSender interface {
	HasSent(stored any, commandID string) bool
}

// matchSender decides whether a workflow has sent a command. Its ID is a hash, so each workflow has to be asked.
func (t entityType) matchSender(ctx context.Context, id, commandID string) (period.Result, error) {
	sender, ok := t.def.Shapes.(commandSender)
	if !ok {
		return period.Unchanged, nil
	}
	found, err := t.stored.Load(ctx, id)
	if err != nil || found.Err != nil || !sender.HasSent(found.State, commandID) {
		return period.Unchanged, err
	}
	return period.Changed, nil
}
