package mark

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast/internal/record/release"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// FormatRow has the number of the oldest release that can use the store, as its Generation. A release writes it when
// it changes the schema or the meaning of stored data. No release has done so yet, so the row is normally missing.
const FormatRow = journal.Reserved + "format"

// ErrNewerFormat means that the store requires a newer release.
var ErrNewerFormat = errors.New("the store has a newer format")

// Admits reports whether this release may use tables with a newer schema than its own. oldest is the Generation of
// FormatRow, or 0 if the row is missing.
func Admits(oldest uint64) bool { return 0 < oldest && oldest <= release.Number }

// CheckFormat returns ErrNewerFormat if FormatRow excludes this release.
func CheckFormat(ctx context.Context, a journal.Arbiter) error {
	row, err := a.ReadClaim(ctx, FormatRow)
	if err != nil || row.Generation <= release.Number {
		return err
	}
	return fmt.Errorf("%w: it requires release %d of Holdfast or a later one, and this program has release %d: update the program",
		ErrNewerFormat, row.Generation, release.Number)
}
