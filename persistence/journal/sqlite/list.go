package sqlite

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

var _ journal.Lister = (*Store)(nil)

// Listings are rare, so their statements are not prepared.
const (
	// listStreams returns the IDs of one type. Like listIDs, it seeks from one ID to the next.
	listStreams = `WITH RECURSIVE e(pid) AS (
			SELECT ?2 UNION ALL
			SELECT (SELECT pid FROM events WHERE type = ?1 AND pid > e.pid ORDER BY pid LIMIT 1) FROM e WHERE pid IS NOT NULL LIMIT ?3 + 1
		), c(pid) AS (
			SELECT ?2 UNION ALL
			SELECT (SELECT pid FROM command WHERE type = ?1 AND pid > c.pid ORDER BY pid LIMIT 1) FROM c WHERE pid IS NOT NULL LIMIT ?3 + 1
		) SELECT pid FROM e WHERE pid > ?2 UNION SELECT pid FROM c WHERE pid > ?2
		UNION SELECT pid FROM (SELECT pid FROM snapshot WHERE type = ?1 AND pid > ?2 ORDER BY pid LIMIT +?3)
		ORDER BY 1 LIMIT +?3`
	nextType = `SELECT coalesce(min(type), '') FROM (SELECT min(type) AS type FROM events WHERE type > ?1
		UNION ALL SELECT min(type) FROM command WHERE type > ?1 UNION ALL SELECT min(type) FROM snapshot WHERE type > ?1)`
	listCommands = `SELECT ord, id, hash, reply, seq, ts FROM command WHERE type=? AND pid=? AND (seq, ord) > (?, ?) ORDER BY seq, ord LIMIT +?`
	listRows     = `SELECT cluster FROM claim ORDER BY cluster`
)

// ListStreams implements journal.Lister.
func (s *Store) ListStreams(ctx context.Context, after journal.Cursor, limit int) (journal.StreamPage, error) {
	if err := s.checkUsable(); err != nil {
		return journal.StreamPage{}, err
	}
	typ, id, ok := strings.Cut(string(after), "\x00")
	if !ok && after != "" {
		return journal.StreamPage{}, bulk.BadCursor()
	}
	limit = bulk.PageLimit(limit)

	var page journal.StreamPage
	for {
		err := s.eachRow(ctx, "list streams", listStreams, []any{typ, id, limit + 1 - len(page.Streams)}, []any{&id}, func() {
			page.More = len(page.Streams) == limit
			if !page.More {
				page.Streams = append(page.Streams, journal.Stream{Shard: journal.Shard{Type: typ}, ID: id})
				page.Next = journal.Cursor(typ + "\x00" + id)
			}
		})
		if err == nil && !page.More {
			err = s.eachRow(ctx, "list streams", nextType, []any{typ}, []any{&typ}, func() { id = "" })
		}
		if err != nil {
			return journal.StreamPage{}, err
		}
		if page.More || typ == "" {
			return page, nil
		}
	}
}

// ListCommands implements journal.Lister.
func (s *Store) ListCommands(ctx context.Context, st journal.Stream, after journal.Cursor, limit int) (journal.CommandPage, error) {
	if err := errors.Join(s.checkUsable(), st.Check()); err != nil {
		return journal.CommandPage{}, err
	}
	fromSeq, fromOrd := int64(-1), int64(0)
	if after != "" {
		seq, ord, _ := strings.Cut(string(after), ".")
		var seqErr, ordErr error
		fromSeq, seqErr = strconv.ParseInt(seq, 10, 64)
		fromOrd, ordErr = strconv.ParseInt(ord, 10, 64)
		if errors.Join(seqErr, ordErr) != nil {
			return journal.CommandPage{}, bulk.BadCursor()
		}
	}

	limit = bulk.PageLimit(limit)
	return s.commandPage(ctx, limit, listCommands, st.Type, st.ID, fromSeq, fromOrd, limit+1)
}

// commandPage returns up to limit records from a query with the columns of listCommands.
func (s *Store) commandPage(ctx context.Context, limit int, query string, args ...any) (journal.CommandPage, error) {
	rows, err := s.readers.QueryContext(ctx, query, args...)
	if err != nil {
		return journal.CommandPage{}, s.queryError(ctx, "list commands", err)
	}
	defer func() { _ = rows.Close() }() // rows.Err has the error that matters

	var page journal.CommandPage
	size := 0
	for rows.Next() {
		if len(page.Commands) == limit || size > journal.MaxPageBytes {
			page.More = true
			break
		}
		var c journal.Command
		var hash []byte
		var ord, seq, ts int64
		err := rows.Scan(&ord, &c.ID, &hash, &c.Reply, &seq, &ts)
		if err == nil && copy(c.Hash[:], hash) != len(c.Hash) {
			err = fmt.Errorf("command %q has a hash of %d bytes", c.ID, len(hash))
		}
		if err != nil {
			return journal.CommandPage{}, s.queryError(ctx, "list commands", err)
		}

		c.Seq, c.Time = uint64(seq), time.Unix(0, ts)
		size += len(c.Reply)
		page.Commands = append(page.Commands, c)
		page.Next = journal.Cursor(fmt.Sprintf("%d.%d", seq, ord))
	}

	if err := rows.Err(); err != nil {
		return journal.CommandPage{}, s.queryError(ctx, "list commands", err)
	}
	return page, nil
}

// ListClaims implements journal.Lister.
func (s *Store) ListClaims(ctx context.Context) ([]string, error) {
	rows, err := s.ListRows(ctx)
	return journal.Clusters(rows), err
}

// ListRows implements journal.RowLister.
func (s *Store) ListRows(ctx context.Context) (names []string, err error) {
	if err := s.checkUsable(); err != nil {
		return nil, err
	}
	rows, err := s.readers.QueryContext(ctx, listRows)
	if err != nil {
		return nil, s.queryError(ctx, "list claim rows", err)
	}
	defer func() { _ = rows.Close() }() // rows.Err has the error that matters

	for rows.Next() {
		var name string
		if err := rows.Scan(&name); err != nil {
			return nil, s.queryError(ctx, "list claim rows", err)
		}
		names = append(names, name)
	}

	if err := rows.Err(); err != nil {
		return nil, s.queryError(ctx, "list claim rows", err)
	}
	return names, nil
}

// Holds implements journal.Holder.
func (s *Store) Holds(ctx context.Context, entityType string) (held bool, err error) {
	if err := s.checkUsable(); err != nil {
		return false, err
	}
	if err := s.readers.QueryRowContext(ctx, "SELECT EXISTS (SELECT 1 FROM events WHERE type=?)", entityType).Scan(&held); err != nil {
		return false, s.queryError(ctx, "look for events", err)
	}
	return held, nil
}
