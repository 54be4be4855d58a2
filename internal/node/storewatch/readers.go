package storewatch

import (
	"context"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/shapes"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

// recordReadersEvery is how soon a running view or reaction is recorded again after a premature confirmation, or after a node of
// release 15 has dropped it. It is also the interval between attempts.
const recordReadersEvery = 10 * time.Second

// RecordReaders records the views and reactions whose source this node does not host. Its hosts could not otherwise tell whether
// they are stopped or removed, and would delete events that they still need. It runs until ctx is done.
func (s *Store) RecordReaders(ctx context.Context, r Release) error {
	for running := true; running; running = wait.Sleep(ctx, recordReadersEvery) {
		for _, p := range r.Projections {
			if bound, ok := p.(interface{ SourceName() string }); ok && !r.hostsType(bound.SourceName()) {
				s.recordReader(ctx, bound.SourceName(), p.Name())
			}
		}
	}
	return nil
}

func (r *Release) hostsType(name string) bool {
	return slices.ContainsFunc(r.Entities, func(e sharding.Entity) bool {
		d := e.Definition()
		return d.Name == name && !d.Proxy && r.hosts(d.Role)
	})
}

func (s *Store) recordReader(ctx context.Context, entityType, name string) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()

	// An outage of the store is reported elsewhere, and the next attempt follows soon.
	_ = shapes.Update(ctx, s.Journal, entityType, func(record *shapes.Record) bool {
		isNew := !slices.Contains(record.Readers, name)
		record.Readers = append(record.Readers, name)
		return isNew
	})
}
