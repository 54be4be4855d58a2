package postgres

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// position is a decoded offset: a transaction and an index within it.
type position struct {
	xid uint64
	ord int64
}

func (p position) offset() journal.Offset {
	return journal.Offset(strconv.FormatUint(p.xid, 10) + "." + strconv.FormatInt(p.ord, 10))
}

func parseOffset(o journal.Offset) (position, error) {
	if o == "" {
		return position{}, nil
	}
	xid, ord, ok := strings.Cut(string(o), ".")
	x, xidErr := strconv.ParseUint(xid, 10, 64)
	n, ordErr := strconv.ParseInt(ord, 10, 64)
	if !ok || xidErr != nil || ordErr != nil || n < 0 {
		return position{}, &journal.InvalidError{Field: "offset", Reason: fmt.Sprintf("%.40q is none of this store: start from the empty one", string(o))}
	}
	return position{x, n}, nil
}

// overdue is the age at which an unsettled event is probably held back by a transaction that is no append.
// Clocks may differ in both directions.
const overdue = time.Second

// Tail implements journal.Tailer. An event becomes visible once all older transactions
// that write events have finished.
func (s *Store) Tail(ctx context.Context, slice journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	page, late, err := s.tail(ctx, s.sql.tail, slice, after, limit, false)
	if err == nil && len(page.Events) == 0 && late != nil && time.Since(*late).Abs() > overdue {
		page, _, err = s.tail(ctx, s.sql.past, slice, after, limit, false)
	}
	return page, err
}

// Backlog implements journal.Backlogger.
func (s *Store) Backlog(ctx context.Context, slice journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	page, _, err := s.tail(ctx, s.sql.tail, slice, after, limit, true)
	return page, err
}

// tail returns the events before the first unsettled one, and the time of that one. With all it returns
// unsettled events, too.
func (s *Store) tail(ctx context.Context, sql string, slice journal.Slice, after journal.Offset, limit int, all bool) (_ journal.TailPage, late *time.Time, _ error) {
	from, offsetErr := parseOffset(after)
	if err := errors.Join(slice.Check(), offsetErr); err != nil {
		return journal.TailPage{}, nil, err
	}
	limit = bulk.PageLimit(limit)
	page := journal.TailPage{Next: after}
	var row tailRow
	err := s.withTailConn(ctx, "tail", func(ctx context.Context, conn *pgxpool.Conn) error {
		found, _ := conn.Query(ctx, sql, slice.Type, slice.Index, strconv.FormatUint(from.xid, 10), from.ord, limit+1, journal.MaxPageBytes)
		_, err := pgx.ForEachRow(found, row.targets(), func() error {
			if len(page.Events) == limit || late != nil {
				return nil
			}
			e, next, err := row.decode(slice.Type)
			if err == nil && !row.settled && !all {
				late = &e.Time
			} else if err == nil {
				page.Events, page.Next = append(page.Events, e), next
			}
			return err
		})
		return err
	})
	if err != nil {
		return journal.TailPage{}, nil, err
	}
	page.More = len(page.Events) < row.total && late == nil
	return page, late, nil
}

// tailRow is a row of a tail, as scanned.
type tailRow struct {
	event   recordedRow
	xid, id string
	ord     int64
	// total is the number of rows that the statement found.
	total   int
	settled bool
}

func (r *tailRow) targets() []any {
	return append(append([]any{&r.xid, &r.ord, &r.id}, r.event.targets()...), &r.total, &r.settled)
}

// decode returns the event and the offset after it.
func (r *tailRow) decode(entityType string) (journal.Tailed, journal.Offset, error) {
	e, err := r.event.decode()
	if err != nil {
		return journal.Tailed{}, "", corruptRowError(journal.Stream{Shard: journal.Shard{Type: entityType}, ID: r.id}, uint64(max(r.event.seq, 0)), "event", err)
	}
	return journal.Tailed{ID: r.id, Recorded: e}, journal.Offset(r.xid + "." + strconv.FormatInt(r.ord, 10)), nil
}

// withTailConn is like withReadConn, for the statements of projections.
func (s *Store) withTailConn(ctx context.Context, what string, do func(ctx context.Context, conn *pgxpool.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout+answerMargin)
	defer cancel()
	select {
	case s.tails <- struct{}{}:
		defer func() { <-s.tails }()
		return s.withReadConn(ctx, what, do)
	case <-ctx.Done():
		return s.checkUsable(ctx, what)
	}
}
