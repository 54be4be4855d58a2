package storewatch

import (
	"context"
	"encoding/json"
	"log/slog"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// WarnIfStranded warns about each type of the cluster that has unfinished workflows and is not in types.
// It is only a warning, because other nodes may still have the type.
func (s *Store) WarnIfStranded(ctx context.Context, types map[string]int) {
	h, ok := journal.As[journal.Holder](s.Journal)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()

	const failed = "cannot check for unfinished workflows of removed types"
	rows, err := journal.ListRows(ctx, h)
	if err != nil {
		s.cfg.Logger.DebugContext(ctx, failed, slog.String("error", err.Error()))
	}

	for _, row := range rows {
		name, ok := journal.OwnedType(row)
		if _, known := types[name]; !ok || known {
			continue
		}
		if id, err := s.findUnfinished(ctx, h, name); err != nil {
			s.cfg.Logger.WarnContext(ctx, failed, slog.String("entity_type", name), slog.String("error", err.Error()))
		} else if id != "" {
			s.cfg.Logger.WarnContext(ctx, "a workflow type that is not in this program has unfinished workflows, which run only while some node has the type: keep it until they have finished, or set Formerly if it was renamed",
				slog.String("entity_type", name), slog.String("entity_id", id))
		}
	}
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
