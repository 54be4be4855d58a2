package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

var _ journal.IDLister = (*Store)(nil)

// listIDsSQL seeks from one ID to the next in the primary key. SELECT DISTINCT would visit every event.
const listIDsSQL = `
WITH RECURSIVE ids(pid, n) AS (
	(SELECT pid, 1 FROM holdfast.events WHERE type = $1 AND pid >= $2 ORDER BY pid LIMIT 1)
	UNION ALL
	SELECT e.pid, ids.n + 1
	FROM ids, LATERAL (SELECT pid FROM holdfast.events WHERE type = $1 AND pid > ids.pid ORDER BY pid LIMIT 1) e
	WHERE ids.n < $3
) SELECT pid FROM ids WHERE n <= $3 ORDER BY n`

// ListIDs implements journal.IDLister.
func (s *Store) ListIDs(ctx context.Context, entityType, from string, limit int) (ids []string, err error) {
	err = s.withReadConn(ctx, "list ids", func(ctx context.Context, conn *pgxpool.Conn) error {
		rows, _ := conn.Query(ctx, inSchema(listIDsSQL, s.cfg.Schema), entityType, from, limit)
		ids, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
	return ids, err
}
