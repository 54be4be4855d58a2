package archive

import (
	"context"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Restored prepares a store for use after it has been restored from a backup. Stop all
// nodes before calling it.
//
// A backup of a running cluster lists that cluster's voting nodes, and new nodes would wait
// for them. Restored clears these lists, and returns the clusters whose list it cleared.
func Restored(ctx context.Context, s Store) ([]Cluster, error) {
	if err := usable(ctx, s); err != nil {
		return nil, err
	}
	clusters, err := Clusters(ctx, s)
	if err != nil {
		return nil, err
	}
	var changed []Cluster
	for _, c := range clusters {
		if len(c.Voters) == 0 {
			continue
		}
		if err := swap(ctx, s, c.Name, func(row journal.Claim) journal.Claim {
			row.Voters = nil
			return row
		}); err != nil {
			return changed, err
		}
		changed = append(changed, c)
	}
	return changed, nil
}
