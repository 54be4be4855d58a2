package postgres

import (
	"context"
	"errors"
	"math"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// sliceArgs returns the first four arguments of slicesSQL and countSQL.
func sliceArgs(entityType string, after map[int]journal.Offset) ([]any, error) {
	var indexes []int16
	var xids []string
	var ords []int64
	for index, offset := range after {
		from, err := parseOffset(offset)
		if err := errors.Join(journal.Slice{Type: entityType, Index: index}.Check(), err); err != nil {
			return nil, err
		}
		indexes, xids, ords = append(indexes, int16(index)), append(xids, strconv.FormatUint(from.xid, 10)), append(ords, from.ord)
	}
	return []any{entityType, indexes, xids, ords}, nil
}

// TailSlices implements journal.SlicesTailer with one statement.
func (s *Store) TailSlices(ctx context.Context, entityType string, after map[int]journal.Offset, limit int) (map[int]journal.TailPage, error) {
	args, err := sliceArgs(entityType, after)
	if err != nil || len(after) == 0 {
		return nil, err
	}
	limit = bulk.PageLimit(limit)
	pages := make(map[int]journal.TailPage, len(after))
	for index, offset := range after {
		pages[index] = journal.TailPage{Next: offset}
	}

	var index, count int
	var row tailRow
	var late *time.Time
	err = s.withTailConn(ctx, "tail", func(ctx context.Context, conn *pgxpool.Conn) error {
		found, _ := conn.Query(ctx, s.sql.slices, append(args, limit+1, journal.MaxPageBytes)...)
		_, err := pgx.ForEachRow(found, append([]any{&index}, row.targets()...), func() error {
			if count == limit || late != nil {
				return nil
			}
			e, next, err := row.decode(entityType)
			// Stop at the first unsettled event, because an open transaction may still add events before it.
			if err == nil && !row.settled {
				late = &e.Time
			} else if err == nil {
				count++
				pages[index] = journal.TailPage{Events: append(pages[index].Events, e), Next: next}
			}
			return err
		})
		return err
	})
	if err != nil {
		return nil, err
	}

	// An overdue event is probably held back by a transaction that writes no events, which only Tail can pass.
	if count == 0 && late != nil && time.Since(*late).Abs() > overdue {
		return pages, s.tailEach(ctx, entityType, pages, limit)
	}

	for index, page := range pages {
		page.More = count < row.total && late == nil
		pages[index] = page
	}
	return pages, nil
}

// tailEach fills empty pages by calling Tail, which can pass open transactions that write no events.
func (s *Store) tailEach(ctx context.Context, entityType string, pages map[int]journal.TailPage, limit int) (err error) {
	for index, page := range pages {
		page.More = limit == 0
		if !page.More {
			if page, err = s.Tail(ctx, journal.Slice{Type: entityType, Index: index}, page.Next, limit); err != nil {
				return err
			}
		}
		pages[index], limit = page, limit-len(page.Events)
	}
	return nil
}

// CountAfter implements journal.Counter.
func (s *Store) CountAfter(ctx context.Context, entityType string, after map[int]journal.Offset) (n uint64, err error) {
	args, err := sliceArgs(entityType, after)
	if err == nil {
		err = s.withTailConn(ctx, "count events", func(ctx context.Context, conn *pgxpool.Conn) error {
			return conn.QueryRow(ctx, s.sql.count, args...).Scan(&n)
		})
	}
	return n, err
}

// Relocate implements journal.Relocator. Every offset in this store is the position of an event.
func (s *Store) Relocate(ctx context.Context, slice journal.Slice, id string, seq uint64, at journal.Offset) (journal.Offset, bool, error) {
	from, err := parseOffset(at)
	if err := errors.Join(slice.Check(), err); err != nil {
		return at, false, err
	}
	xid := strconv.FormatUint(from.xid, 10)
	if seq == 0 {
		var plausible bool // not a named result, because a detached statement may set it after the return
		_, err := s.queryRow(ctx, "check an offset", s.sql.plausible, []any{slice.Type, slice.Index, xid, from.ord}, &plausible)
		return at, err == nil && plausible, err
	}

	var have uint64
	var now position
	var reached bool
	exists, err := s.queryRow(ctx, "locate an event", s.sql.locate, []any{slice.Type, id, int64(min(seq, math.MaxInt64)), xid}, &have, &xid, &now.ord, &reached)
	if err != nil || !exists {
		return at, false, err
	}
	if now.xid, err = strconv.ParseUint(xid, 10, 64); err != nil {
		return at, false, unavailableError("locate an event", err)
	}
	if have == seq {
		return now.offset(), true, nil
	}
	// The event was deleted. The offset is still valid if the stream continues after it.
	return at, reached && (now.xid > from.xid || (now.xid == from.xid && now.ord > from.ord)), nil
}
