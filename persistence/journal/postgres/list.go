package postgres

import (
	"context"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

var _ journal.Lister = (*Store)(nil)

const (
	// listStreamsSQL seeks from one stream to the next, like listIDsSQL.
	listStreamsSQL = `
WITH RECURSIVE e(type, pid, n) AS (
	SELECT $1::text COLLATE "C", $2::text COLLATE "C", 0
	UNION ALL
	SELECT x.*, n + 1 FROM e, LATERAL (SELECT type, pid FROM holdfast.events WHERE (type, pid) > (e.type, e.pid) ORDER BY type, pid LIMIT 1) x
	WHERE n < $3::int8
), c(type, pid, n) AS (
	SELECT $1::text COLLATE "C", $2::text COLLATE "C", 0
	UNION ALL
	SELECT x.*, n + 1 FROM c, LATERAL (SELECT type, pid FROM holdfast.command WHERE (type, pid) > (c.type, c.pid) ORDER BY type, pid LIMIT 1) x
	WHERE n < $3::int8
)
SELECT type, pid FROM e WHERE n > 0 UNION SELECT type, pid FROM c WHERE n > 0
UNION (SELECT type, pid FROM holdfast.snapshot WHERE (type, pid) > ($1, $2) ORDER BY type, pid LIMIT $3)
ORDER BY type, pid LIMIT $3`
	listCommandsSQL = `
SELECT id, hash, reply, seq, ts, total
FROM (
	SELECT c.*, sum(octet_length(reply)) OVER (ORDER BY seq, id) - octet_length(reply) AS before, count(*) OVER () AS total
	FROM (
		SELECT id, hash, reply, seq, ts FROM holdfast.command
		WHERE type = $1 AND pid = $2 AND (seq, id) > ($3, $4) ORDER BY seq, id LIMIT $5
	) c
) p
WHERE before <= $6 ORDER BY seq, id`
	listRowsSQL = `SELECT cluster FROM holdfast.claim ORDER BY cluster`
	holdsSQL    = `SELECT EXISTS (SELECT 1 FROM holdfast.events WHERE type = $1)`
)

// ListStreams implements journal.Lister.
func (s *Store) ListStreams(ctx context.Context, after journal.Cursor, limit int) (journal.StreamPage, error) {
	typ, id, ok := strings.Cut(string(after), "\x00")
	if !ok && after != "" {
		return journal.StreamPage{}, bulk.BadCursor()
	}
	limit = bulk.PageLimit(limit)
	var page journal.StreamPage
	err := s.withReadConn(ctx, "list streams", func(ctx context.Context, conn *pgxpool.Conn) error {
		var st journal.Stream
		rows, _ := conn.Query(ctx, inSchema(listStreamsSQL, s.cfg.Schema), typ, id, limit+1)
		_, err := pgx.ForEachRow(rows, []any{&st.Type, &st.ID}, func() error {
			if len(page.Streams) == limit {
				page.More = true
				return nil
			}
			page.Streams = append(page.Streams, st)
			page.Next = journal.Cursor(st.Type + "\x00" + st.ID)
			return nil
		})
		return err
	})
	if err != nil {
		return journal.StreamPage{}, err
	}
	return page, nil
}

// Holds implements journal.Holder.
func (s *Store) Holds(ctx context.Context, entityType string) (held bool, err error) {
	err = s.withReadConn(ctx, "look for events", func(ctx context.Context, conn *pgxpool.Conn) error {
		return conn.QueryRow(ctx, inSchema(holdsSQL, s.cfg.Schema), entityType).Scan(&held)
	})
	return held, err
}

// ListCommands implements journal.Lister.
func (s *Store) ListCommands(ctx context.Context, st journal.Stream, after journal.Cursor, limit int) (journal.CommandPage, error) {
	if err := st.Check(); err != nil {
		return journal.CommandPage{}, err
	}
	fromSeq, fromID := int64(-1), ""
	if after != "" {
		seq, id, ok := strings.Cut(string(after), " ")
		n, err := strconv.ParseInt(seq, 10, 64)
		if !ok || err != nil {
			return journal.CommandPage{}, bulk.BadCursor()
		}
		fromSeq, fromID = n, id
	}
	limit = bulk.PageLimit(limit)
	return s.commandPage(ctx, limit, listCommandsSQL, st.Type, st.ID, fromSeq, fromID, limit+1, journal.MaxPageBytes)
}

// commandPage returns up to limit records from a query with the columns of listCommandsSQL.
func (s *Store) commandPage(ctx context.Context, limit int, sql string, args ...any) (journal.CommandPage, error) {
	var page journal.CommandPage
	var total, rows int
	err := s.withReadConn(ctx, "list commands", func(ctx context.Context, conn *pgxpool.Conn) error {
		var id string
		var hash, reply []byte
		var seq, ts int64
		found, _ := conn.Query(ctx, inSchema(sql, s.cfg.Schema), args...)
		_, err := pgx.ForEachRow(found, []any{&id, &hash, &reply, &seq, &ts, &total}, func() error {
			if len(page.Commands) == limit {
				return nil
			}
			rows++
			c, err := fillCommand(journal.Command{ID: id, Reply: reply}, hash, seq, ts)
			reply = nil // the record keeps its bytes
			page.Commands = append(page.Commands, c)
			page.Next = journal.Cursor(strconv.FormatInt(seq, 10) + " " + id)
			return err
		})
		return err
	})
	if err != nil {
		return journal.CommandPage{}, err
	}
	page.More = rows < total
	return page, nil
}

// ListClaims implements journal.Lister.
func (s *Store) ListClaims(ctx context.Context) ([]string, error) {
	rows, err := s.ListRows(ctx)
	return journal.Clusters(rows), err
}

// ListRows implements journal.RowLister.
func (s *Store) ListRows(ctx context.Context) (names []string, err error) {
	err = s.withReadConn(ctx, "list claim rows", func(ctx context.Context, conn *pgxpool.Conn) error {
		rows, _ := conn.Query(ctx, inSchema(listRowsSQL, s.cfg.Schema))
		names, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
	return names, err
}
