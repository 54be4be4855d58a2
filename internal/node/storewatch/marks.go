package storewatch

import (
	"context"
	"errors"

	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// permanent reports whether an error means that this process must not use the store again.
func permanent(err error) bool {
	return errors.Is(err, mark.ErrMoved) || errors.Is(err, mark.ErrIncomplete) || errors.Is(err, mark.ErrLoss)
}

// historian is implemented by a store that can detect lost commits.
type historian interface {
	CheckHistory(ctx context.Context) error
}

// checkLoss returns mark.ErrLoss if the store has lost commits since it was opened. It also reads the record of an
// earlier loss until an operator has acknowledged it.
func (s *Store) checkLoss(ctx context.Context) error {
	if h, ok := journal.As[historian](s.Journal); ok {
		if err := h.CheckHistory(ctx); err != nil {
			return err
		}
	}
	if known := s.loss.Load(); known != nil && !known.Open() {
		return nil
	}
	loss, _, err := mark.Read[mark.Loss](ctx, s, mark.LossRow)
	if err == nil {
		s.loss.Store(&loss)
	}
	return err
}

// Loss returns the store's record of lost commits.
func (s *Store) Loss() mark.Loss {
	if s == nil {
		return mark.Loss{}
	}
	return *s.loss.Load()
}
