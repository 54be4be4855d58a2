package statement

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// tables is the schema for both SQLite and PostgreSQL. The column touched is the sequence number of the line's
// latest comment. Every event adds or touches a line, so the maximum of seq and touched is the account's
// position in the view.
var tables = []string{ //nolint:gochecknoglobals // a constant
	`CREATE TABLE IF NOT EXISTS bank_line (
		account TEXT NOT NULL, seq BIGINT NOT NULL, id TEXT NOT NULL, kind TEXT NOT NULL, amount BIGINT NOT NULL, balance BIGINT NOT NULL,
		refunds BIGINT NOT NULL, remittance TEXT NOT NULL, comment TEXT NOT NULL, at BIGINT NOT NULL, touched BIGINT NOT NULL, PRIMARY KEY (account, seq))`,
	`CREATE INDEX IF NOT EXISTS bank_line_id ON bank_line (account, id, seq)`,
	`CREATE INDEX IF NOT EXISTS bank_line_touched ON bank_line (account, touched) WHERE touched > 0`,
}

// SQL keeps lines in a database.
type SQL struct {
	db *sql.DB
	// numbered is set if placeholders are $1, $2, … instead of ?.
	numbered bool
	// These statements are prepared, because SQLite takes longer to plan them than to run them.
	insertLine, comment *sql.Stmt
}

// createTablesLock is the PostgreSQL advisory lock ("bank" in ASCII) that serializes table creation. Concurrent CREATE
// statements can conflict despite IF NOT EXISTS.
const createTablesLock = 0x62616e6b

// openSQL opens the view, and creates its tables if necessary.
func openSQL(ctx context.Context, db *sql.DB, numbered bool) (*SQL, error) {
	if err := createTables(ctx, db, numbered); err != nil {
		return nil, fmt.Errorf("statement: making the tables of the view: %w", err)
	}
	v := &SQL{db: db, numbered: numbered}
	for to, text := range map[**sql.Stmt]string{
		&v.insertLine: `INSERT INTO bank_line (account, seq, id, kind, amount, balance, refunds, remittance, comment, at, touched) VALUES (?, ?, ?, ?, ?, ?, ?, ?, '', ?, 0)`,
		&v.comment:    `UPDATE bank_line SET comment = ?, touched = ? WHERE account = ? AND seq = ?`,
	} {
		var err error
		if *to, err = db.PrepareContext(ctx, v.convertPlaceholders(text)); err != nil {
			return nil, fmt.Errorf("statement: preparing to write to the view: %w", err)
		}
	}
	return v, nil
}

func createTables(ctx context.Context, db *sql.DB, postgres bool) error {
	if !postgres { // SQLite serializes writes, so no lock is needed
		for _, t := range tables {
			if strings.Contains(t, "PRIMARY KEY") { // one tree for each table, not two
				t += " WITHOUT ROWID"
			}
			if _, err := db.ExecContext(ctx, t); err != nil {
				return err
			}
		}
		return nil
	}

	// If the tables exist, the user needs no permission to create them.
	if _, err := db.ExecContext(ctx, `SELECT touched FROM bank_line WHERE 1 = 0`); err == nil {
		return nil
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() //nolint:errcheck // after Commit there is nothing to roll back
	if _, err := tx.ExecContext(ctx, `SELECT pg_advisory_xact_lock($1)`, createTablesLock); err != nil {
		return err
	}

	for _, t := range tables {
		if _, err := tx.ExecContext(ctx, t); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// Close closes the database.
func (v *SQL) Close() error { return v.db.Close() }

// convertPlaceholders converts a statement's placeholders to the database's syntax.
func (v *SQL) convertPlaceholders(text string) string {
	if !v.numbered {
		return text
	}
	var b strings.Builder
	n := 0
	for part := range strings.SplitSeq(text, "?") {
		if n > 0 {
			b.WriteString("$" + strconv.Itoa(n))
		}
		b.WriteString(part)
		n++
	}
	return b.String()
}

// applyEvent applies an event to the view.
func (v *SQL) applyEvent(ctx context.Context, tx *sql.Tx, e projection.Envelope[bank.Event]) error {
	var err error
	switch p := e.Event.(type) {
	case bank.Posted:
		_, err = tx.StmtContext(ctx, v.insertLine).ExecContext(ctx, e.Entity, e.Seq, p.ID, string(p.Kind), p.Amount, p.Balance, p.Of, p.Remittance, e.Time.UnixMilli())
	case bank.Commented:
		_, err = tx.StmtContext(ctx, v.comment).ExecContext(ctx, p.Text, e.Seq, e.Entity, p.Of)
	}
	return err
}

// Lines implements bank.View.
func (v *SQL) Lines(ctx context.Context, account string, after uint64, limit int) ([]bank.Line, uint64, error) {
	after = min(after, 1<<62) // database integers are signed
	// Read the position first, so that the lines are at least as recent as the position.
	last, err := v.lastSequence(ctx, account)
	if err != nil {
		return nil, 0, err
	}
	lines, err := v.readLines(ctx, `WHERE account = ? AND seq > ? ORDER BY seq LIMIT ?`, account, int64(after), limit)
	return lines, last, err
}

// Find implements bank.View.
func (v *SQL) Find(ctx context.Context, account, id string) (bank.Line, uint64, error) {
	last, err := v.lastSequence(ctx, account)
	if err != nil {
		return bank.Line{}, 0, err
	}
	lines, err := v.readLines(ctx, `WHERE account = ? AND id = ? ORDER BY seq DESC LIMIT 1`, account, id)
	if err != nil || len(lines) == 0 {
		return bank.Line{}, last, err
	}
	return lines[0], last, nil
}

func (v *SQL) lastSequence(ctx context.Context, account string) (uint64, error) {
	var line, touched uint64
	err := v.db.QueryRowContext(ctx, v.convertPlaceholders(`SELECT
		COALESCE((SELECT MAX(seq) FROM bank_line WHERE account = ?), 0),
		COALESCE((SELECT MAX(touched) FROM bank_line WHERE account = ? AND touched > 0), 0)`), account, account).Scan(&line, &touched)
	return max(line, touched), err
}

func (v *SQL) readLines(ctx context.Context, where string, args ...any) (lines []bank.Line, err error) {
	rows, err := v.db.QueryContext(ctx, v.convertPlaceholders(`SELECT seq, id, kind, amount, balance, refunds, remittance, comment, at FROM bank_line `+where), args...)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var l bank.Line
		var at int64
		if err := rows.Scan(&l.Sequence, &l.ID, &l.Kind, &l.Amount, &l.Balance, &l.Of, &l.Remittance, &l.Comment, &at); err != nil {
			return nil, err
		}
		l.Time = time.UnixMilli(at)
		lines = append(lines, l)
	}
	return lines, rows.Err()
}
