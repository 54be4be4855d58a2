package app

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/input/textfile"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// checkClusterName rejects a cluster name in quotes, which an environment file has probably left in place. If the node opens
// its journal itself, the check runs then.
func checkClusterName(ctx context.Context, cfg *holdfast.Config) error {
	name, open := cfg.Cluster, cfg.OpenJournal
	if textfile.Unquote(name) == name {
		return nil
	}
	if open == nil {
		return checkStoredName(ctx, cfg.Journal, name)
	}

	cfg.OpenJournal = func(ctx context.Context) (journal.Journal, error) {
		store, err := open(ctx)
		if err != nil {
			return nil, err
		}
		if err := checkStoredName(ctx, store, name); err != nil {
			return nil, errors.Join(err, store.Close())
		}
		return store, nil
	}
	return nil
}

// Old stored data: checkStoredName accepts a name in quotes if a cluster has already used it in the store, which may be nil.
func checkStoredName(ctx context.Context, store journal.Journal, name string) error {
	if store != nil {
		row, err := store.ReadClaim(ctx, name)
		if err != nil {
			return fmt.Errorf("cannot check the cluster's name: %w", err)
		}
		if row.Version > 0 {
			return nil
		}
	}
	return Usagef("--cluster (HOLDFAST_CLUSTER) must not be in quotes; got %.100s", name)
}
