package sqlite

import (
	"context"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

var _ journal.IDLister = (*Store)(nil)

// listIDs seeks from one ID to the next in the index, so it does not visit the events between them.
const listIDs = `WITH RECURSIVE ids(pid) AS (
		SELECT (SELECT pid FROM events WHERE type = ?1 AND pid >= ?2 ORDER BY pid LIMIT 1)
		UNION ALL
		SELECT (SELECT pid FROM events WHERE type = ?1 AND pid > ids.pid ORDER BY pid LIMIT 1) FROM ids WHERE pid IS NOT NULL
		LIMIT +?3
	) SELECT pid FROM ids WHERE pid IS NOT NULL ORDER BY pid`

// ListIDs implements journal.IDLister.
func (s *Store) ListIDs(ctx context.Context, entityType, from string, limit int) ([]string, error) {
	if err := s.checkUsable(); err != nil {
		return nil, err
	}
	rows, err := s.readers.QueryContext(ctx, listIDs, entityType, from, max(limit, 0))
	if err != nil {
		return nil, s.queryError(ctx, "list ids", err)
	}
	defer func() { _ = rows.Close() }() // rows.Err has the error that matters

	var ids []string
	for rows.Next() {
		var id string
		if err := rows.Scan(&id); err != nil {
			return nil, s.queryError(ctx, "list ids", err)
		}
		ids = append(ids, id)
	}

	if err := rows.Err(); err != nil {
		return nil, s.queryError(ctx, "list ids", err)
	}
	return ids, nil
}
