package memory

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

var _ journal.Lister = (*Store)(nil)

// ListStreams implements journal.Lister.
func (s *Store) ListStreams(ctx context.Context, after journal.Cursor, limit int) (journal.StreamPage, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkUsable(ctx); err != nil {
		return journal.StreamPage{}, err
	}

	var from key
	if after != "" {
		var ok bool
		from.typ, from.id, ok = strings.Cut(string(after), "\x00")
		if !ok {
			return journal.StreamPage{}, bulk.BadCursor()
		}
	}

	compare := func(a, b key) int { return cmp.Or(cmp.Compare(a.typ, b.typ), cmp.Compare(a.id, b.id)) }
	var page journal.StreamPage
	for _, k := range slices.SortedFunc(maps.Keys(s.streams), compare) {
		if compare(k, from) <= 0 {
			continue
		}
		if len(page.Streams) == bulk.PageLimit(limit) {
			page.More = true
			break
		}
		page.Streams = append(page.Streams, journal.Stream{Shard: journal.Shard{Type: k.typ}, ID: k.id})
		page.Next = journal.Cursor(k.typ + "\x00" + k.id)
	}
	return page, nil
}

// Holds implements journal.Holder.
func (s *Store) Holds(ctx context.Context, entityType string) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkUsable(ctx); err != nil {
		return false, err
	}
	for k, st := range s.streams {
		if k.typ == entityType && len(st.events) > 0 {
			return true, nil
		}
	}
	return false, nil
}

// ListCommands implements journal.Lister.
func (s *Store) ListCommands(ctx context.Context, st journal.Stream, after journal.Cursor, limit int) (journal.CommandPage, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkUsable(ctx); err != nil {
		return journal.CommandPage{}, err
	}
	if err := st.Check(); err != nil {
		return journal.CommandPage{}, err
	}

	var from journal.Command
	if after != "" {
		seq, id, ok := strings.Cut(string(after), " ")
		n, err := strconv.ParseUint(seq, 10, 64)
		if !ok || err != nil {
			return journal.CommandPage{}, bulk.BadCursor()
		}
		from.Seq, from.ID = n, id
	}

	compare := func(a, b journal.Command) int { return cmp.Or(cmp.Compare(a.Seq, b.Seq), cmp.Compare(a.ID, b.ID)) }
	var page journal.CommandPage
	found := s.streams[key{st.Type, st.ID}]
	if found == nil {
		return page, nil
	}

	size := 0
	for _, c := range slices.SortedFunc(maps.Values(found.commands), compare) {
		if compare(c, from) <= 0 {
			continue
		}
		if len(page.Commands) == bulk.PageLimit(limit) || size > journal.MaxPageBytes {
			page.More = true
			break
		}
		size += len(c.Reply)
		page.Commands = append(page.Commands, clone(c))
		page.Next = journal.Cursor(strconv.FormatUint(c.Seq, 10) + " " + c.ID)
	}
	return page, nil
}

// ListClaims implements journal.Lister.
func (s *Store) ListClaims(ctx context.Context) ([]string, error) {
	rows, err := s.ListRows(ctx)
	return journal.Clusters(rows), err
}

// ListRows implements journal.RowLister.
func (s *Store) ListRows(ctx context.Context) ([]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkUsable(ctx); err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(s.claims)), nil
}
