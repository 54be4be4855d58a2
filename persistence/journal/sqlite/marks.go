package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	storemark "github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// usage is how long the file has been open, and which command record was the newest at some times. It gives
// the age of records without a clock that may be wrong: a record is deleted after the file has been open for
// the retention. It is stored in the table meta, which older programs do not read.
type usage struct {
	// Minutes during which a process had the file open. If several have it open at the same time, a minute
	// counts once.
	Minutes int64  `json:"minutes"`
	Marks   []mark `json:"marks"`
	// Kept has the marks for records with a longer retention, see journal.KeepPrefix.
	Kept []mark `json:"kept,omitempty"`
}

// mark says that record ord existed when the file had been open for this time.
type mark struct {
	Minutes int64 `json:"minutes"`
	Ord     int64 `json:"ord"`
}

// marksKey is the key of the usage in meta.
const marksKey = "marks"

// marksKept is the approximate number of marks within the retention.
const marksKept = 24

// tick adds a minute. newest is the newest record.
func (u *usage) tick(retention time.Duration, newest int64) {
	u.Minutes++
	u.Marks = u.advanceMarks(u.Marks, retention, newest)
	u.Kept = u.advanceMarks(u.Kept, max(retention, journal.KeepFor), newest)
}

func (u *usage) advanceMarks(marks []mark, retention time.Duration, newest int64) []mark {
	keep := minutes(retention)
	if n := len(marks); n == 0 || u.Minutes-marks[n-1].Minutes >= max(1, keep/marksKept) {
		marks = append(marks, mark{u.Minutes, newest})
	}
	// Of the marks that are old enough, only the last is needed.
	for len(marks) > 1 && u.Minutes-marks[1].Minutes >= keep {
		marks = marks[1:]
	}
	return marks
}

// lastExpired returns the last record that is older than the retention, 0 for none.
func (u *usage) lastExpired(marks []mark, retention time.Duration) (ord int64) {
	for _, m := range marks {
		if u.Minutes-m.Minutes >= minutes(retention) {
			ord = m.Ord
		}
	}
	return ord
}

func minutes(d time.Duration) int64 { return int64((d + time.Minute - 1) / time.Minute) }

// pruneWork counts the time that the file is open, and deletes a batch of old command records.
type pruneWork struct {
	retention time.Duration
	// seen is the number of minutes when this process last read it. due: a minute has passed since.
	seen int64
	due  bool
	// keptUpTo is the last record before which only records with a longer retention remain.
	keptUpTo int64
	deleted  int64
	// more is set if records that may have expired remain to be read.
	more bool
	err  error
}

// apply advances the count of minutes in use if that is due, and deletes a batch of expired command records.
func (w *pruneWork) apply(ctx context.Context, t *txn) error {
	var u usage
	var text string
	err := t.s.use.QueryRowContext(ctx, marksKey).Scan(&text)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	if text != "" {
		if err := json.Unmarshal([]byte(text), &u); err != nil {
			return fmt.Errorf("%w: marks: %w", errRow, err)
		}
	}

	// Another process may have recorded a longer period since the store was opened.
	row, err := scanClaim(t.s.claim.QueryRowContext(ctx, storemark.RetentionRow))
	if err != nil {
		return err
	}
	recorded, err := storemark.ParseRetention(row)
	if err != nil {
		return err
	}
	w.retention = max(w.retention, recorded)

	var newest int64
	if err := t.s.newest.QueryRowContext(ctx).Scan(&newest); err != nil {
		return err
	}

	// If the count has changed since the last call, another process has already advanced it.
	if w.due && u.Minutes == w.seen {
		u.tick(w.retention, newest)
		text, err := json.Marshal(u)
		if err != nil {
			return err
		}
		if _, err := t.s.setUse.ExecContext(ctx, marksKey, string(text)); err != nil {
			return err
		}
		t.dirty = true
	}
	w.seen = u.Minutes

	// The newest record stays, see keepNewest.
	if err := w.dropExpired(ctx, t, min(u.lastExpired(u.Marks, w.retention), newest-1)); err != nil {
		return err
	}

	kept, err := rowsAffected(t.s.dropKept.ExecContext(ctx, u.lastExpired(u.Kept, max(w.retention, journal.KeepFor)), pruneBatch))
	w.deleted = max(w.deleted, kept)
	t.dirty = t.dirty || w.deleted > 0
	return err
}

// dropExpired deletes a batch of the records up to old, except those with a longer retention. It reads at most
// pruneSpan records, because all writes wait for it.
func (w *pruneWork) dropExpired(ctx context.Context, t *txn, old int64) (err error) {
	var first int64
	if err := t.s.oldest.QueryRowContext(ctx, w.keptUpTo).Scan(&first); err != nil || first == 0 || first > old {
		return err
	}
	end := min(old, first+pruneSpan)
	rows, err := t.s.drop.QueryContext(ctx, w.keptUpTo, end, journal.KeepPrefix+"*", pruneBatch)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()

	for rows.Next() {
		var ord int64
		if err := rows.Scan(&ord); err != nil {
			return err
		}
		w.deleted, w.keptUpTo = w.deleted+1, max(w.keptUpTo, ord)
	}

	if w.deleted < pruneBatch {
		w.keptUpTo = end
	}
	w.more = w.keptUpTo < old
	return rows.Err()
}

func rowsAffected(res sql.Result, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	return res.RowsAffected()
}

func (w *pruneWork) fail(err error) { w.deleted, w.more, w.err = 0, false, withoutStream(err) }
