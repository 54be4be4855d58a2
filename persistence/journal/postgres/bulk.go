package postgres

import (
	"context"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	wantedSQL      = `(SELECT generate_subscripts($1::text[], 1), unnest($1::text[]), unnest($2::text[])) AS w(n, type, pid)`
	readStreamsSQL = `
SELECT w.n, r.* FROM ` + wantedSQL + `, LATERAL (
	(
		SELECT seq, generation, epoch, activation, ts, version::int8, event, CASE WHEN octet_length(payload) <= $4 THEN payload END, NULL::bytea
		FROM holdfast.events WHERE type = w.type AND pid = w.pid ORDER BY seq LIMIT $3
	) UNION ALL (
		SELECT seq, 0, 0, 0, 0, -1, '', CASE WHEN octet_length(payload) <= $5 THEN payload END, NULL
		FROM holdfast.snapshot WHERE type = w.type AND pid = w.pid
	) UNION ALL (
		SELECT seq, 0, 0, 0, ts, -2, id, CASE WHEN octet_length(reply) <= $4 THEN reply END, hash
		FROM holdfast.command WHERE type = w.type AND pid = w.pid ORDER BY id LIMIT $3
	) OFFSET 0
) r`
	summarizeSQL = `
SELECT w.n, coalesce(e.seq, 0), coalesce(e.ts, 0),
	coalesce((SELECT max(seq) FROM (SELECT seq, event FROM holdfast.events WHERE type = w.type AND pid = w.pid ORDER BY seq LIMIT 2) t WHERE event = ''), 0),
	coalesce(s.seq, 0), coalesce(s.size, 0), c.*
FROM ` + wantedSQL + `
LEFT JOIN LATERAL (
	SELECT seq, CASE WHEN event <> '' THEN ts END AS ts FROM holdfast.events WHERE type = w.type AND pid = w.pid ORDER BY seq DESC LIMIT 1
) e ON true
LEFT JOIN LATERAL (SELECT seq, octet_length(payload) AS size FROM holdfast.snapshot WHERE type = w.type AND pid = w.pid OFFSET 0) s ON true,
LATERAL (
	SELECT count(*), count(*) FILTER (WHERE reply = $3), coalesce(sum(ts % $4), 0)::int8 FROM holdfast.command WHERE type = w.type AND pid = w.pid
) c`
	// rangeSQL returns up to three rows for each stream of one type: its events, its snapshot and its command records.
	// It needs two index seeks per stream, whereas listStreamsSQL and summarizeSQL together need six. A stream that
	// starts with a tombstone needs a third seek; see maxTombstones.
	rangeSQL = `
WITH RECURSIVE e(pid, forgotten, n) AS (
	SELECT $2::text COLLATE "C", 0::int8, 0
	UNION ALL
	SELECT x.*, n + 1 FROM e, LATERAL (
		SELECT pid, CASE WHEN event = '' THEN seq ELSE 0 END FROM holdfast.events WHERE type = $1 AND pid > e.pid AND pid <= $3 ORDER BY pid, seq LIMIT 1
	) x
	WHERE n < $4::int8
)
SELECT pid, 0, l.seq, CASE WHEN forgotten = 0 OR forgotten = l.seq THEN forgotten ELSE (
	SELECT max(seq) FROM (SELECT seq, event FROM holdfast.events WHERE type = $1 AND pid = e.pid ORDER BY seq LIMIT 2) t WHERE event = ''
) END, l.ts FROM e, LATERAL (
	SELECT seq, CASE WHEN event <> '' THEN ts ELSE 0 END AS ts FROM holdfast.events WHERE type = $1 AND pid = e.pid ORDER BY seq DESC LIMIT 1
) l WHERE n > 0
UNION ALL (
	SELECT pid, -1, seq, octet_length(payload), 0 FROM holdfast.snapshot WHERE type = $1 AND pid > $2 AND pid <= $3 ORDER BY pid LIMIT $4
) UNION ALL (
	SELECT pid, -2, count(*), count(*) FILTER (WHERE reply = $5), sum(ts % $6)::int8
	FROM holdfast.command WHERE type = $1 AND pid > $2 AND pid <= $3 GROUP BY pid ORDER BY pid LIMIT $4
)`
	nextTypeSQL = `
SELECT coalesce(least(
	(SELECT min(type) FROM holdfast.events WHERE type > $1),
	(SELECT min(type) FROM holdfast.snapshot WHERE type > $1),
	(SELECT min(type) FROM holdfast.command WHERE type > $1)
), '')`
	commandsByIDSQL = `
SELECT id, hash, reply, seq, ts, 0
FROM (
	SELECT c.*, sum(octet_length(reply)) OVER (ORDER BY id) - octet_length(reply) AS before
	FROM (SELECT id, hash, reply, seq, ts FROM holdfast.command WHERE type = $1 AND pid = $2 AND id > $3 ORDER BY id LIMIT $4) c
) p
WHERE before <= $5 ORDER BY id`

	// removeStreamSQL and removeCommandSQL lock the fence as an append does, and report whether the token is current.
	removalFenceSQL = `
WITH held AS MATERIALIZED (
	SELECT FROM holdfast.fence WHERE type = $1 AND shard = $3 AND generation = $4 AND epoch = $5 AND activation = $6 FOR SHARE
)`
	removedSQL      = ` WHERE type = $1 AND pid = $2 AND EXISTS (SELECT FROM held)`
	removeStreamSQL = removalFenceSQL + `,
e AS (DELETE FROM holdfast.events` + removedSQL + `),
s AS (DELETE FROM holdfast.snapshot` + removedSQL + `),
c AS (DELETE FROM holdfast.command` + removedSQL + `)
SELECT EXISTS (SELECT FROM held)`
	removeCommandSQL = removalFenceSQL + `,
c AS (DELETE FROM holdfast.command` + removedSQL + ` AND id = $7)
SELECT EXISTS (SELECT FROM held)`
)

// Bulk returns the operations that Holdfast's own tools use on many streams. Applications do not need it.
func (s *Store) Bulk() bulk.Access {
	return bulk.Access{
		Store: s, Read: s.readStreams, Summarize: s.summarize, Range: s.summarizeRange, Commands: s.commandsByID,
		CommandsFrom: func(seq uint64) journal.Cursor { return journal.Cursor(fmt.Sprint(seq, " ")) },

		Remove: s.removeStreams, Sorted: true, Newest: s.newestEventTime, WatchClaim: s.history.claims.add,
	}
}

// eachRow runs a query that contains wantedSQL. It scans each row into targets and calls use.
func (s *Store) eachRow(ctx context.Context, what, sql string, streams []journal.Stream, args, targets []any, use func()) error {
	names, ids := make([]string, len(streams)), make([]string, len(streams))
	for i, st := range streams {
		names[i], ids[i] = st.Type, st.ID
	}
	return s.withReadConn(ctx, what, func(ctx context.Context, conn *pgxpool.Conn) error {
		rows, _ := conn.Query(ctx, inSchema(sql, s.cfg.Schema), append([]any{names, ids}, args...)...) // ForEachRow returns the error
		_, err := pgx.ForEachRow(rows, targets, func() error {
			use()
			return nil
		})
		return err
	})
}

func (s *Store) readStreams(ctx context.Context, streams []journal.Stream) ([]bulk.Contents, error) {
	out := make([]bulk.Contents, len(streams))
	var n int32
	var r bulk.Row
	targets := []any{&n, &r.Seq, &r.Generation, &r.Epoch, &r.Activation, &r.Time, &r.Version, &r.Name, &r.Payload, &r.Hash}
	return out, s.eachRow(ctx, "read streams", readStreamsSQL, streams, []any{bulk.MaxRows, bulk.MaxPayload, bulk.MaxSnapshot}, targets, func() {
		r.Large = r.Payload == nil
		out[n-1].Add(&r)
		r.Payload = nil // the result keeps its bytes
	})
}

func (s *Store) summarize(ctx context.Context, streams []journal.Stream) ([]bulk.Summary, error) {
	out := make([]bulk.Summary, len(streams))
	var n int32
	var r bulk.Summary
	targets := []any{&n, &r.Last, &r.LastTime, &r.Forgotten, &r.Snapshot, &r.SnapshotBytes, &r.Commands, &r.Erased, &r.CommandTimes}
	return out, s.eachRow(ctx, "summarize streams", summarizeSQL, streams, []any{[]byte(journal.ErasedReply), bulk.TimeModulus}, targets, func() { out[n-1] = r })
}

// summarizeRange sends a query for each type, because an index scan does not stop at a limit on two columns.
func (s *Store) summarizeRange(ctx context.Context, after, last journal.Stream) (map[journal.Stream]bulk.Summary, error) {
	out := make(map[journal.Stream]bulk.Summary, journal.MaxPage)
	afterAllIDs := strings.Repeat(string(utf8.MaxRune), journal.MaxStreamID/utf8.UTFMax+1)
	return out, s.withReadConn(ctx, "summarize streams", func(ctx context.Context, conn *pgxpool.Conn) error {
		for typ, id := after.Type, after.ID; ; id = "" {
			if typ == last.Type && typ != "" {
				return s.summarizeIDs(ctx, conn, typ, id, last.ID, out)
			}
			if err := s.summarizeIDs(ctx, conn, typ, id, afterAllIDs, out); err != nil {
				return err
			}
			err := conn.QueryRow(ctx, inSchema(nextTypeSQL, s.cfg.Schema), typ).Scan(&typ)
			if err != nil || typ == "" || (last.Type != "" && typ > last.Type) {
				return err
			}
		}
	})
}

// summarizeIDs adds the summaries of a range of IDs to out.
func (s *Store) summarizeIDs(ctx context.Context, conn *pgxpool.Conn, typ, after, last string, out map[journal.Stream]bulk.Summary) error {
	st := journal.Stream{Shard: journal.Shard{Type: typ}}
	var kind int32
	var a, b uint64
	var c int64
	rows, _ := conn.Query(ctx, inSchema(rangeSQL, s.cfg.Schema), typ, after, last, bulk.MaxRange+1, []byte(journal.ErasedReply), bulk.TimeModulus)
	_, err := pgx.ForEachRow(rows, []any{&st.ID, &kind, &a, &b, &c}, func() error {
		sum := out[st]
		switch kind {
		case bulk.SnapshotRow:
			sum.Snapshot, sum.SnapshotBytes = a, b
		case bulk.CommandRow:
			sum.Commands, sum.Erased, sum.CommandTimes = a, b, c
		default:
			sum.Last, sum.Forgotten, sum.LastTime = a, b, c
		}
		out[st] = sum
		return nil
	})
	if err == nil && len(out) > bulk.MaxRange {
		return fmt.Errorf("the range has more than %d streams", bulk.MaxRange)
	}
	return err
}

func (s *Store) commandsByID(ctx context.Context, st journal.Stream, after string) ([]journal.Command, error) {
	page, err := s.commandPage(ctx, journal.MaxPage, commandsByIDSQL, st.Type, st.ID, after, journal.MaxPage, journal.MaxPageBytes)
	return page.Commands, err
}

func (s *Store) removeStreams(ctx context.Context, batch []bulk.Removal) error {
	s.history.reset() // a removed event is not a lost one
	var statements pgx.Batch
	var fenced error
	for _, r := range batch {
		sql, args := removeStreamSQL, []any{r.Stream.Type, r.Stream.ID, r.Stream.Index, r.Token.Generation, r.Token.Epoch, r.Token.Activation}
		if r.Command != "" {
			sql, args = removeCommandSQL, append(args, r.Command)
		}
		statements.Queue(inSchema(sql, s.cfg.Schema), args...).QueryRow(func(row pgx.Row) error {
			var held bool
			err := row.Scan(&held)
			if !held {
				fenced = &journal.FencedError{Shard: r.Stream.Shard, Held: r.Token}
			}
			return err
		})
	}

	return s.withConn(ctx, s.pool, "remove", func(ctx context.Context, conn *pgxpool.Conn) error {
		if err := conn.SendBatch(ctx, &statements).Close(); err != nil {
			return writeError("remove", err)
		}
		return fenced
	})
}
