package projection

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// IdempotentInStreams is Idempotent with another number of rows in a stream.
func IdempotentInStreams(store journal.Streams, rows uint64) *InJournal {
	v := Idempotent(store)
	v.rowsPerStream = rows
	return v
}

// Effects is a transaction of a ConcurrentView. Its functions are called when it commits.
type Effects []func()

// ConcurrentView is a view in memory whose transactions run concurrently and can move several slices.
type ConcurrentView struct {
	*InJournal

	Transactions atomic.Int64
}

// NewConcurrentView returns a view with its positions in store.
func NewConcurrentView(store journal.Streams) *ConcurrentView {
	return &ConcurrentView{InJournal: Idempotent(store)}
}

// Update implements View.
func (v *ConcurrentView) Update(ctx context.Context, k Key, t journal.Token, from, to Position, f func(context.Context, *Effects) error) error {
	return v.updateAll(ctx, []move{{k, t, from, to}}, 0, f)
}

func (*ConcurrentView) takesTurns() bool         { return false }
func (*ConcurrentView) emptyLog(context.Context) {}

func (v *ConcurrentView) updateAll(ctx context.Context, moves []move, _ time.Duration, f func(context.Context, *Effects) error) error {
	var tx Effects
	if f != nil {
		if err := f(ctx, &tx); err != nil {
			return err
		}
	}

	for i := range moves {
		if err := v.InJournal.Update(ctx, moves[i].Key, moves[i].held, moves[i].from, moves[i].to, nil); err != nil {
			return err
		}
	}

	for _, effect := range tx {
		effect()
	}
	if len(tx) > 0 {
		v.Transactions.Add(1)
	}
	return nil
}
