package projection

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// The journal has a digest of each version's Schema, because check-store has no access to the view's database.

// schemaRow returns the name of the row with the digest, and the digest of this program's Schema.
func (eng *engine) schemaRow() (name, digest string) {
	name = fmt.Sprintf("%sview-schema/%s/v%d", journal.Reserved, eng.cfg.Name, eng.cfg.Version)
	return name, fmt.Sprintf("%.16x", sha256.Sum256([]byte(schemaText(eng.cfg.Schema))))
}

// recordSchema stores the digest of a Schema that the view's database has accepted.
func (eng *engine) recordSchema(ctx context.Context) error {
	name, digest := eng.schemaRow()
	row, err := eng.store.ReadClaim(ctx, name)
	if err == nil && row.Owner != digest {
		// If the swap loses, another node has just stored the same digest.
		_, _, err = eng.store.SwapClaim(ctx, name, row.Version, journal.Claim{Owner: digest})
	}
	return wrap("record the Schema in the journal", err)
}

// CheckSchema returns a *SchemaError if nodes have run this version with another Schema. It only reads the journal.
func (h hosted) CheckSchema(ctx context.Context) error {
	if len(h.cfg.Schema) == 0 {
		return nil
	}
	name, digest := h.schemaRow()
	row, err := h.store.ReadClaim(ctx, name)
	if err != nil || row.Owner == "" {
		return err
	}
	return checkSameSchema(row.Owner, digest, h.cfg.Name, h.cfg.Version)
}

// Replaces returns the active version if it is lower than this one, and this one has tables of its own. Those tables are
// then incomplete. Otherwise Replaces returns 0. It does not write.
func (h hosted) Replaces(ctx context.Context) (int, error) {
	if len(h.cfg.Schema) == 0 || h.cfg.Version == 1 {
		return 0, nil
	}

	read := func(ctx context.Context, name string) (int, error) { return h.cfg.View.Switch(ctx, name, 0) }
	if view, ok := h.cfg.View.(interface {
		peekActive(ctx context.Context, name string) (int, error)
	}); ok {
		read = view.peekActive
	}

	active, err := read(ctx, h.cfg.Name)
	if err != nil || active >= h.cfg.Version {
		return 0, err
	}
	return active, nil
}
