package storewatch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// Own claims entity types, with their numbers of shards, for this node's cluster. It fails if one
// belongs to another cluster: each cluster counts its own generations, so two that write to one type
// would take its entities from each other. If the store is unavailable, Own retries for up to
// Config.Timeout.
func (s *Store) Own(ctx context.Context, types map[string]int) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	retry := wait.Backoff{Min: retryMin, Max: retryMax}
	var before error
	for {
		err := s.claimTypes(ctx, types)
		if err == nil {
			s.warnIfRenamed(ctx, types)
			s.WarnIfStranded(ctx, types)
			return nil
		}

		if !Unanswered(err) {
			return err
		}
		if ctx.Err() != nil && before != nil {
			err = before // the error of the store, and not that of ctx
		}

		before = err
		pause := retry.Next()
		s.cfg.Logger.WarnContext(ctx, "cannot check which cluster the store belongs to, retrying",
			slog.Duration("retry_in", pause), slog.String("error", err.Error()))
		if !wait.Sleep(ctx, pause) {
			return err
		}
	}
}

// claimTypes claims the types once. In a held store, their owners have a suffix.
func (s *Store) claimTypes(ctx context.Context, types map[string]int) error {
	if !s.held {
		return journal.Own(ctx, s.Journal, s.cfg.Cluster, types)
	}
	types = maps.Clone(types)
	for name := range types {
		have, err := journal.ReadOwnership(ctx, s.Journal, name)
		if err != nil {
			return err
		}
		if have.Cluster == s.cfg.Cluster+mark.OwnerSuffix {
			delete(types, name)
		}
	}
	return journal.Own(ctx, s.Journal, s.cfg.Cluster, types)
}

// Unanswered reports whether an error means that the store is out of reach.
func Unanswered(err error) bool {
	return errors.Is(err, journal.ErrUnavailable) || errors.Is(err, journal.ErrUnknown)
}

// warnIfRenamed warns about a type that may have been renamed without Formerly. Such a type cannot
// find its stored entities. It is only a warning, because one type may also have been removed and another
// one added.
func (s *Store) warnIfRenamed(ctx context.Context, types map[string]int) {
	fresh, left, err := journal.Renamed(ctx, s.Journal, s.cfg.Cluster, types)
	switch {
	case err != nil:
		s.cfg.Logger.DebugContext(ctx, "cannot check for renamed entity types", slog.String("error", err.Error()))
	case len(fresh) > 0:
		s.cfg.Logger.WarnContext(ctx, "an entity type may have been renamed: if so, set Formerly to its old name, or its stored entities will not be found",
			slog.Any("without_events", fresh), slog.Any("not_in_program", left))
	}
}

// NoteRelease records which events this release of the program reads. It warns if the release stores
// events that the previous one cannot read, because they prevent a rollback. If the
// store does not respond within Config.Timeout, the release is not recorded.
func (s *Store) NoteRelease(ctx context.Context, version string, types []sharding.Entity) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()

	current := journal.Release{Version: version, Since: time.Now().UTC(), Events: map[string]map[string]uint16{}}
	for _, t := range types {
		d := t.Definition()
		for event, v := range d.Events {
			if current.Events[d.Name] == nil {
				current.Events[d.Name] = map[string]uint16{}
			}
			current.Events[d.Name][event] = v.Reads
		}
	}
	if len(current.Events) == 0 {
		return
	}

	others, err := journal.NoteRelease(ctx, s.Journal, s.cfg.Cluster, current)
	if err != nil {
		s.cfg.Logger.DebugContext(ctx, "cannot record the release in the store", slog.String("error", err.Error()))
		return
	}
	if len(others) == 0 {
		return
	}

	// others[0] is the latest other release, which a rollback would return to.
	var unread []string
	for _, t := range types {
		d := t.Definition()
		for _, event := range slices.Sorted(maps.Keys(d.Events)) {
			if v := d.Events[event].Writes; !others[0].Reads(d.Name, event, v) {
				unread = append(unread, fmt.Sprintf("%s of %s, version %d", event, d.Name, v))
			}
		}
	}
	if len(unread) > 0 {
		slices.Sort(unread)
		s.cfg.Logger.WarnContext(ctx, "the previous release cannot read some events that this release writes: after a rollback, entities with such events will not load until this release is deployed again",
			slog.String("previous", others[0].String()), slog.Any("events", unread))
	}
}
