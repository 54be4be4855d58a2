package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-go/holdfast/sharding"
)

const (
	pageSize = 200
	// workers limits the load that the import adds to the database and the cluster.
	workers = 8
	// attempts is how often a row is tried before the import stops.
	attempts = 5
)

// Import moves all remaining rows, and writes its progress to out. The table records which rows are
// done, so Import resumes where an earlier call stopped. Rows that the entity rejects are reported
// and skipped. Import returns nil only if no row is left.
func (s Service) Import(ctx context.Context, out io.Writer) error {
	done, total, err := s.count(ctx)
	if err != nil {
		return err
	}
	p := progress{out: out, total: total, done: done, resumedAt: done, started: time.Now()}
	for after := ""; ; {
		ids, err := s.pending(ctx, after)
		if err != nil {
			return err
		}
		if len(ids) == 0 {
			break
		}
		if time.Since(p.printed) >= time.Second {
			p.print()
		}
		if err := s.movePage(ctx, ids, &p); err != nil {
			return err
		}
		after = ids[len(ids)-1]
	}

	// Requests may have moved or inserted rows in the meantime.
	if p.done, p.total, err = s.count(ctx); err != nil {
		return err
	}
	p.print()
	if p.done < p.total {
		return fmt.Errorf("%d rows are left, because they were rejected or inserted during the import", p.total-p.done)
	}
	return nil
}

func (s Service) count(ctx context.Context) (done, total int, err error) {
	err = s.DB.QueryRowContext(ctx, `SELECT count(CASE WHEN moved = 2 THEN 1 END), count(*) FROM wallets`).Scan(&done, &total)
	return done, total, err
}

// pending returns the next page of rows that have not been moved.
func (s Service) pending(ctx context.Context, after string) (ids []string, err error) {
	rows, err := s.DB.QueryContext(ctx, `SELECT id FROM wallets WHERE id > $1 AND moved < 2 ORDER BY id LIMIT $2`, after, pageSize)
	if err != nil {
		return nil, err
	}
	defer rows.Close() //nolint:errcheck // rows.Err has the error that matters
	for rows.Next() {
		var id string
		if err := rows.Scan(&id); err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, rows.Err()
}

// movePage moves rows concurrently. It returns the first error that is not specific to its row.
func (s Service) movePage(ctx context.Context, ids []string, p *progress) error {
	errs := make([]error, len(ids))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(workers)
	for i, id := range ids {
		g.Go(func() error {
			errs[i] = s.moveWithRetries(ctx, id)
			if errs[i] != nil && !badRow(errs[i]) {
				return fmt.Errorf("wallet %q: %w", id, errs[i])
			}
			return nil
		})
	}

	if err := g.Wait(); err != nil {
		return err
	}
	for i, err := range errs {
		if err == nil {
			p.done++
		} else {
			p.skip(ids[i], err)
		}
	}
	return nil
}

func (s Service) moveWithRetries(ctx context.Context, id string) error {
	for attempt := 1; ; attempt++ {
		err := s.Move(ctx, id)
		if err == nil || badRow(err) || attempt == attempts {
			return err
		}
		select {
		case <-time.After(100 * time.Millisecond << attempt):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// badRow reports whether the row must be corrected before it can be moved.
func badRow(err error) bool {
	code := sharding.CodeOf(err)
	return code == sharding.Rejected || code == sharding.Malformed || code == sharding.TooLarge
}

// progress displays the state of an import.
type progress struct {
	out                             io.Writer
	total, done, skipped, resumedAt int
	started, printed                time.Time
}

func (p *progress) skip(id string, err error) {
	p.skipped++
	_, _ = fmt.Fprintf(p.out, "skipped %q: %v\n", id, err)
}

func (p *progress) print() {
	p.total = max(p.total, p.done)
	left := p.total - p.done - p.skipped
	p.printed = time.Now()
	line := fmt.Sprintf("%d of %d rows (%d%%)", p.done, p.total, 100*p.done/max(p.total, 1))
	if moved, elapsed := p.done-p.resumedAt, time.Since(p.started); moved > 0 && elapsed > 0 && left > 0 {
		rate := float64(moved) / elapsed.Seconds()
		line += fmt.Sprintf(", %.0f rows/s, about %v left", rate, time.Duration(float64(left)/rate)*time.Second)
	}
	_, _ = fmt.Fprintln(p.out, line)
}
