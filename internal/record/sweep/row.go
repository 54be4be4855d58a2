package sweep

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// storeTimeout limits each operation of the sweep on the store.
const storeTimeout = 30 * time.Second

func (x *slice) rowName() string {
	return fmt.Sprintf("%ssweep/%s/%d", journal.Reserved, x.cfg.Type, x.index)
}

func (x *slice) name() journal.Slice { return journal.Slice{Type: x.cfg.Type, Index: x.index} }

// origin describes the history of a journal as a whole.
type origin struct {
	// imported is the generation of the last import, or 0.
	imported uint64
	// id is the value of position.Journal.
	id string
}

func readOrigin(ctx context.Context, store journal.Arbiter) (*origin, error) {
	imported, err := store.ReadClaim(ctx, journal.ImportRow)
	if err != nil {
		return nil, err
	}
	o := &origin{imported: imported.Generation, id: fmt.Sprint(imported.Generation)}
	for _, name := range []string{mark.LossRow, mark.PossibleLossRow} {
		loss, _, err := mark.Read[mark.Loss](ctx, store, name)
		if err != nil {
			return nil, err
		}
		o.id += "/" + loss.ID
	}
	return o, nil
}

// load reads the position, and discards it if it is malformed or does not fit the journal.
func (x *slice) load(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	if x.origin == nil {
		if x.origin, err = readOrigin(ctx, x.cfg.Store); err != nil {
			return err
		}
		if x.cfg.IncludeErased { // a position from before has passed the erased entities
			x.origin.id += "/erased"
		}
	}

	row, err := x.cfg.Store.ReadClaim(ctx, x.rowName())
	if err != nil {
		return err
	}
	x.position, x.version = position{}, row.Version
	valid := json.Unmarshal([]byte(row.Owner), &x.position) == nil && x.Journal == x.origin.id
	if r, ok := journal.As[journal.Relocator](x.cfg.Store); ok && valid && x.Offset != "" {
		at, found, err := r.Relocate(ctx, x.name(), x.ID, x.Seq, x.Offset)
		if err != nil && !isInvalid(err) {
			return err
		}
		valid = err == nil && found && at == x.Offset
	}

	if !valid {
		x.restart()
	}
	x.loaded = true
	return nil
}

// restart moves the position to the start of the slice.
func (x *slice) restart() {
	x.position, x.emptyAt = position{Journal: x.origin.id, Total: x.Total, Floor: x.Floor}, time.Time{}
}

// save stores the position. The slice continues after an error, because that only makes its next owner repeat work.
func (x *slice) save(ctx context.Context) {
	writing, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	var row journal.Claim
	swapped := false
	text, err := json.Marshal(&x.position)
	if err == nil {
		row, swapped, err = x.cfg.Store.SwapClaim(writing, x.rowName(), x.version, journal.Claim{Owner: string(text)})
	}

	x.savedAt = time.Now()
	if err != nil {
		x.warn(ctx, fmt.Errorf("store the position: %w", err))
		return
	}

	// If a previous owner or an uncertain write has changed the row, the next attempt replaces it. Every position
	// that a node has reached is valid.
	x.version, x.dirty = row.Version, !swapped
}
