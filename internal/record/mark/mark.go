// Package mark defines the arbiter rows that describe a store as a whole: that its journal has moved to another
// store, or that it has lost commits. Tools and stores write these rows, and nodes read them.
package mark

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Names of the rows.
const (
	MoveRow = journal.Reserved + "move"
	LossRow = journal.Reserved + "loss"
)

// MovedVoter replaces the voters of each cluster in a store that has moved. It never responds.
const MovedVoter = "moved@another-store.invalid:0"

var (
	// ErrMoved means that the store is the outdated source of a move.
	ErrMoved = errors.New("the journal has moved to another store")
	// ErrIncomplete means that the store is the target of a move that has not finished.
	ErrIncomplete = errors.New("the store is the target of an unfinished move: stop all nodes and run 'holdfast journal move' without --live")
	// ErrLoss means that the store has lost commits since this process opened it.
	ErrLoss = errors.New("the store has lost acknowledged commits")
)

// Move is the content of MoveRow in the source of a move. It is zero if the journal has not moved.
type Move struct {
	// ID identifies the copy in the target.
	ID string `json:"id,omitempty"`
	// To describes the target, without credentials.
	To string    `json:"to,omitempty"`
	At time.Time `json:"at,omitzero"`
	// Generation is the generation of the imported events. It is set once nodes can start on the target.
	Generation uint64 `json:"generation,omitempty"`
}

// Err returns an error that wraps ErrMoved, or nil if the journal has not moved.
func (m Move) Err() error {
	if m.ID == "" {
		return nil
	}
	return fmt.Errorf("%w (%s, at %s): use that store, or run 'holdfast journal unmove STORE' to return to this one without the data written since",
		ErrMoved, cmp.Or(m.To, "unnamed"), m.At.UTC().Format(time.RFC3339))
}

// Loss is the content of LossRow.
type Loss struct {
	// ID changes with each loss. It is empty if none was ever detected.
	ID string `json:"id"`
	// From is the time of the last event that survived, or zero if none did. To is when the loss was detected.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to"`
	// Acknowledged is set by an operator.
	Acknowledged bool `json:"acknowledged,omitempty"`
}

// Open reports whether there is a loss that no operator has acknowledged.
func (l Loss) Open() bool { return l.ID != "" && !l.Acknowledged }

// Period describes the affected time range, widened to whole seconds.
func (l Loss) Period() string {
	to := l.To.Add(time.Second - 1).UTC().Format(time.RFC3339)
	if l.From.IsZero() {
		return "before " + to
	}
	return "between " + l.From.UTC().Format(time.RFC3339) + " and " + to
}

// Decode returns the content of a row, or the zero value if the row does not exist.
func Decode[T Move | Loss](row journal.Claim) (v T, err error) {
	if row.Owner != "" {
		err = json.Unmarshal([]byte(row.Owner), &v)
	}
	return v, err
}

// Encode returns the row with the given content.
func Encode[T Move | Loss](v T) journal.Claim {
	text, _ := json.Marshal(v) // cannot fail
	return journal.Claim{Owner: string(text)}
}

// Read returns the content and the version of a row.
func Read[T Move | Loss](ctx context.Context, a journal.Arbiter, name string) (v T, version uint64, err error) {
	row, err := a.ReadClaim(ctx, name)
	if err == nil {
		v, err = Decode[T](row)
	}
	if err != nil {
		return v, 0, fmt.Errorf("read row %s: %w", name, err)
	}
	return v, row.Version, nil
}

// MovingVoter is the voter in journal.ImportRow while the store is the target of an unfinished move.
const MovingVoter = "move@unfinished.invalid:0"

// CheckUsable returns ErrMoved or ErrIncomplete if nodes must not start on a store.
func CheckUsable(ctx context.Context, a journal.Arbiter) error {
	moved, _, err := Read[Move](ctx, a, MoveRow)
	if err := cmp.Or(err, moved.Err()); err != nil {
		return err
	}
	row, err := a.ReadClaim(ctx, journal.ImportRow)
	if slices.Contains(row.Voters, MovingVoter) {
		return ErrIncomplete
	}
	return err
}

// Acknowledge acknowledges the store's loss, if it has one, and returns the previous record.
func Acknowledge(ctx context.Context, a journal.Arbiter) (Loss, error) {
	loss, version, err := Read[Loss](ctx, a, LossRow)
	if err != nil || !loss.Open() {
		return loss, err
	}
	next := loss
	next.Acknowledged = true
	_, swapped, err := a.SwapClaim(ctx, LossRow, version, Encode(next))
	if err == nil && !swapped {
		err = errors.New("the record of the loss has just changed, so nothing was acknowledged: check 'holdfast status'")
	}
	return loss, err
}
