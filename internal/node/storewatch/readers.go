package storewatch

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-go/holdfast/internal/record/shapes"
	"github.com/holdfast-go/holdfast/sharding"
)

// recordReaders records the views and reactions whose source belongs to another program. That program could not otherwise
// tell whether they are stopped or removed, and would delete events that they still need.
func (s *Store) recordReaders(ctx context.Context, r Release) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()

	for _, p := range r.Projections {
		bound, ok := p.(interface{ SourceName() string })
		isSource := func(e sharding.Entity) bool { return e.Definition().Name == bound.SourceName() && !e.Definition().Proxy }
		if !ok || slices.ContainsFunc(r.Entities, isSource) {
			continue
		}

		err := s.Retry(ctx, "cannot record a view or reaction, retrying", func(ctx context.Context) error {
			return shapes.Update(ctx, s.Journal, bound.SourceName(), func(record *shapes.Record) bool {
				isNew := !slices.Contains(record.Readers, p.Name())
				record.Readers = append(record.Readers, p.Name())
				return isNew
			})
		})
		if err != nil && !errors.Is(err, shapes.ErrTooLarge) {
			return fmt.Errorf("record the view or reaction %q: %w", p.Name(), err)
		}
	}
	return nil
}
