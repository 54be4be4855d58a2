package storewatch

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// FindStranded returns the cluster's types that have unfinished workflows, except those for which isKnown returns true.
func (s *Store) FindStranded(ctx context.Context, isKnown func(entityType string) bool) (types []string, err error) {
	h, ok := journal.As[journal.Holder](s.Journal)
	if !ok {
		return nil, nil
	}
	rows, err := journal.ListRows(ctx, h)
	if err != nil {
		return nil, err
	}

	for _, row := range rows {
		name, ok := journal.OwnedType(row)
		if !ok || isKnown(name) {
			continue
		}
		id, findErr := s.findUnfinished(ctx, h, name)
		err = errors.Join(err, findErr)
		if id != "" {
			types = append(types, name)
		}
	}
	return types, err
}

// findUnfinished returns the ID of an unfinished workflow of a type, or "" if there is none. Every such
// workflow is in an index of reminders, but an index may still list finished ones.
func (s *Store) findUnfinished(ctx context.Context, h journal.Holder, name string) (string, error) {
	owned, err := journal.ReadOwnership(ctx, s.Journal, name)
	if err != nil || owned.Cluster != s.cfg.Cluster {
		return "", err
	}
	if held, err := h.Holds(ctx, name); err != nil || !held {
		return "", err
	}

	for shard := range owned.Shards {
		index, err := s.readIndex(ctx, record.ForReading(name+record.RemindersSuffix, record.IndexID(shard)))
		if err != nil {
			return "", err
		}
		for id := range index {
			var last journal.Event
			if err := s.readEvents(ctx, record.ForReading(name, id), 0, func(e journal.Event) error { last = e; return nil }); err != nil {
				return "", err
			}
			var wrote struct{ End json.RawMessage }
			switch {
			case last.Type == "":
			case last.Type != "wrote": // not a workflow type
				return "", nil
			case json.Unmarshal(last.Payload, &wrote) == nil && wrote.End == nil:
				return id, nil
			}
		}
	}
	return "", nil
}

func (s *Store) readIndex(ctx context.Context, stream journal.Stream) (map[string]int64, error) {
	index := map[string]int64{}
	snap, ok, err := s.Snapshot(ctx, stream)
	if ok && err == nil {
		index, err = record.DecodeIndex(snap.Payload)
	}
	if err != nil {
		return nil, err
	}
	return index, s.readEvents(ctx, stream, snap.Seq, func(e journal.Event) error { return record.ChangeIndex(index, e) })
}

// readEvents calls f for each remaining event of a stream after the given one.
func (s *Store) readEvents(ctx context.Context, stream journal.Stream, after uint64, f func(journal.Event) error) error {
	for {
		page, err := s.Read(ctx, stream, after, 0)
		if err != nil {
			return err
		}
		for i := range page.Events {
			if err := f(page.Events[i].Event); err != nil {
				return err
			}
			after = page.Events[i].Seq
		}
		if !page.More {
			return nil
		}
	}
}
