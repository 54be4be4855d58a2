package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

type readStmts struct {
	events, snapshot, command, claim, end, tail, places, at *sql.Stmt
	all                                                     []*sql.Stmt
}

func (r *readStmts) prepare(ctx context.Context, db, tails, arbiter *sql.DB) error {
	var errs []error
	prepIn := func(db *sql.DB, query string) *sql.Stmt {
		st, err := db.PrepareContext(ctx, query)
		if err != nil {
			errs = append(errs, err)
			return nil
		}
		r.all = append(r.all, st)
		return st
	}
	prep := func(query string) *sql.Stmt { return prepIn(db, query) }
	// SQLite plans a statement again whenever a bare parameter of LIMIT is bound, which takes longer than
	// reading a page. So these use LIMIT +?.
	r.events = prep(`SELECT seq, generation, epoch, activation, ts, event, version, payload
		FROM events WHERE type=? AND pid=? AND seq>? ORDER BY seq LIMIT +?`)
	r.snapshot = prep(`SELECT seq, payload FROM snapshot WHERE type=? AND pid=?`)
	r.command = prep(`SELECT hash, reply, seq, ts FROM command WHERE type=? AND pid=? AND id=?`)
	r.claim = prepIn(arbiter, `SELECT generation, owner, voters, version FROM claim WHERE cluster=?`)
	r.end = prepIn(tails, `SELECT coalesce(max(ord), 0) FROM events`)
	// The + prevents SQLite from using the index by stream, because it would have to sort the rows.
	r.tail = prepIn(tails, `SELECT ord, slice, pid, seq, generation, epoch, activation, ts, event, version, payload
		FROM events WHERE ord>? AND ord<=? AND slice BETWEEN ? AND ? AND +type=? AND event<>'' ORDER BY ord LIMIT +?`)
	r.places = prepIn(tails, `SELECT ord, slice FROM events WHERE ord>? AND ord<=? AND +type=? AND event<>''`)
	r.at = prepIn(tails, `SELECT ord, slice, pid, seq, generation, epoch, activation, ts, event, version, payload
		FROM events WHERE ord IN (SELECT value FROM json_each(?)) AND event<>'' ORDER BY ord`)
	return errors.Join(errs...)
}

func (r *readStmts) close() error {
	var errs []error
	for _, st := range r.all {
		errs = append(errs, st.Close())
	}
	return errors.Join(errs...)
}

// checkUsable returns an error after Close.
func (s *Store) checkUsable() error {
	select {
	case <-s.writer.stopping:
		return journal.ErrClosed
	default:
		return nil
	}
}

// streamReadError is queryError for a row of a stream. If the file's pages can be read but the row cannot, the row is
// damaged. seq is 0 unless it is an event.
func (s *Store) streamReadError(ctx context.Context, st journal.Stream, seq uint64, what string, err error) error {
	if closed := s.checkUsable(); closed != nil {
		return closed
	}
	if cause := ctx.Err(); cause != nil {
		return unavailableError("read "+what, cause)
	}
	return &journal.CorruptError{Stream: st, Seq: seq, What: what, Err: err}
}

// queryError returns the error for a failed query, which may have been caused by a
// concurrent Close.
func (s *Store) queryError(ctx context.Context, what string, err error) error {
	if closed := s.checkUsable(); closed != nil {
		return closed
	}
	return readError(ctx, what, err)
}

// Read implements journal.Journal.
func (s *Store) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	if err := errors.Join(s.checkUsable(), st.Check()); err != nil {
		return journal.Page{}, err
	}
	limit = bulk.PageLimit(limit)

	// Two more rows: one shows whether there are more events, and one may be a tombstone.
	rows, err := s.read.events.QueryContext(ctx, st.Type, st.ID, int64(min(after, math.MaxInt64)), limit+2)
	if isCorrupt(err) {
		return journal.Page{}, s.streamReadError(ctx, st, after+1, "event", err)
	}
	if err != nil {
		return journal.Page{}, s.queryError(ctx, "read events", err)
	}
	defer func() { _ = rows.Close() }() // rows.Err has the error that matters

	var page journal.Page
	size := 0
	next := after + 1 // number of the event that is being read
	var row eventRow
	targets := row.targets()
	for rows.Next() {
		if len(page.Events) == limit || size > journal.MaxPageBytes {
			page.More = true
			break
		}
		if err := rows.Scan(targets...); err != nil {
			return journal.Page{}, s.streamReadError(ctx, st, next, "event", err)
		}

		r, err := row.decode()
		if err != nil {
			return journal.Page{}, s.streamReadError(ctx, st, next, "event", err)
		}
		next = r.Seq + 1
		if r.Type == tombstone {
			page.Forgotten = r.Seq
			continue
		}
		size += len(r.Payload)
		page.Events = append(page.Events, r)
	}

	switch err := rows.Err(); {
	case isCorrupt(err):
		return journal.Page{}, s.streamReadError(ctx, st, next, "event", err)
	case err != nil:
		return journal.Page{}, s.queryError(ctx, "read events", err)
	}
	return page, nil
}

// eventRow has the columns of an event, as scanned.
type eventRow struct {
	seq, generation, epoch, activation, ts, version integer
	event                                           string
	payload                                         []byte
}

func (r *eventRow) targets() []any {
	return []any{&r.seq, &r.generation, &r.epoch, &r.activation, &r.ts, &r.event, &r.version, &r.payload}
}

// integer is a number that is scanned often. database/sql would convert it by reflection, or by way of a text.
type integer int64

// Scan implements [sql.Scanner].
func (i *integer) Scan(column any) error {
	v, ok := column.(int64)
	if !ok {
		return fmt.Errorf("it is a %T, not an integer", column)
	}
	*i = integer(v)
	return nil
}

var errToken = errors.New("it has no token")

func (r *eventRow) decode() (journal.Recorded, error) {
	if r.generation < 0 || r.epoch < 0 || r.activation < 1 {
		return journal.Recorded{}, errToken
	}
	if r.version < 0 || r.version > math.MaxUint16 {
		return journal.Recorded{}, fmt.Errorf("it has version %d", r.version)
	}
	return journal.Recorded{
		Event: journal.Event{Type: r.event, Version: uint16(r.version), Payload: r.payload},
		Seq:   uint64(r.seq),
		Token: journal.Token{Generation: uint64(r.generation), Epoch: uint64(r.epoch), Activation: uint64(r.activation)},
		Time:  time.Unix(0, int64(r.ts)),
	}, nil
}

// Snapshot implements journal.Journal.
func (s *Store) Snapshot(ctx context.Context, st journal.Stream) (journal.Snapshot, bool, error) {
	if err := errors.Join(s.checkUsable(), st.Check()); err != nil {
		return journal.Snapshot{}, false, err
	}
	var snap journal.Snapshot
	var seq int64
	err := s.read.snapshot.QueryRowContext(ctx, st.Type, st.ID).Scan(&seq, &snap.Payload)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return journal.Snapshot{}, false, nil
	case isCorrupt(err) || isScanError(err):
		return journal.Snapshot{}, false, s.streamReadError(ctx, st, 0, "snapshot", err)
	case err != nil:
		return journal.Snapshot{}, false, s.queryError(ctx, "read snapshot", err)
	}
	snap.Seq = uint64(seq)
	return snap, true, nil
}

// Command implements journal.Journal.
func (s *Store) Command(ctx context.Context, st journal.Stream, id string) (journal.Command, bool, error) {
	if err := errors.Join(s.checkUsable(), st.Check()); err != nil {
		return journal.Command{}, false, err
	}
	cmd, ok, err := scanCommand(s.read.command.QueryRowContext(ctx, st.Type, st.ID, id), id)
	switch {
	case isCorrupt(err) || isScanError(err):
		return journal.Command{}, false, s.streamReadError(ctx, st, 0, "command "+strconv.Quote(id), err)
	case err != nil:
		return journal.Command{}, false, s.queryError(ctx, "read command", err)
	}
	return cmd, ok, nil
}

// errRow: a row has values that the store does not write.
var errRow = errors.New("it is not what was written")

// isScanError reports whether a row was read but its columns have other types than the store writes.
// database/sql has no error type for that.
func isScanError(err error) bool {
	return err != nil && (errors.Is(err, errRow) || strings.Contains(err.Error(), "Scan error on column"))
}

func scanCommand(row *sql.Row, id string) (journal.Command, bool, error) {
	cmd := journal.Command{ID: id}
	var hash []byte
	var seq, ts int64
	err := row.Scan(&hash, &cmd.Reply, &seq, &ts)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return journal.Command{}, false, nil
	case err != nil:
		return journal.Command{}, false, err
	case len(hash) != len(cmd.Hash):
		return journal.Command{}, false, fmt.Errorf("%w: its hash has %d bytes", errRow, len(hash))
	}
	copy(cmd.Hash[:], hash)
	cmd.Seq, cmd.Time = uint64(seq), time.Unix(0, ts)
	return cmd, true, nil
}

// ReadClaim implements journal.Arbiter.
func (s *Store) ReadClaim(ctx context.Context, cluster string) (journal.Claim, error) {
	if err := s.checkUsable(); err != nil {
		return journal.Claim{}, err
	}
	if err := s.checkUnchanged(); err != nil {
		return journal.Claim{}, err
	}
	row, err := scanClaim(s.read.claim.QueryRowContext(ctx, cluster))
	if err != nil {
		return journal.Claim{}, s.queryError(ctx, "read claim", err)
	}
	return row, nil
}

func scanClaim(row *sql.Row) (journal.Claim, error) {
	var c journal.Claim
	var gen, version int64
	var voters []byte
	err := row.Scan(&gen, &c.Owner, &voters, &version)
	if errors.Is(err, sql.ErrNoRows) {
		return journal.Claim{}, nil
	}
	if err != nil {
		return journal.Claim{}, err
	}
	if err := json.Unmarshal(voters, &c.Voters); err != nil {
		return journal.Claim{}, fmt.Errorf("voters of the claim: %w", err)
	}
	c.Generation, c.Version = uint64(gen), uint64(version)
	return c, nil
}
