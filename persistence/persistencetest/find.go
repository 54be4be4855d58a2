package persistencetest

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/internal/call/erasure"
	"github.com/holdfast-go/holdfast/internal/call/requestlog"
	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Find searches the given places for text and returns a description of each location that
// contains it. Use it to test that erasing a person leaves none of their data behind:
//
//	if left := persistencetest.Find(t, "eve@example.com", store, views, "data/*"); len(left) > 0 {
//		t.Errorf("after Eve was erased, these have her address: %q", left)
//	}
//
// Each place must be one of the following:
//
//   - a journal.Journal, to search the events, snapshots, recorded replies and IDs of
//     all entities and workflows, Holdfast's private streams, and the HTTP responses
//     that were recorded with data of an erasable entity or a workflow
//   - a *sql.DB for SQLite or PostgreSQL, such as a view's, to search all its tables
//   - a string, to search the files that match this pattern
//   - an io.Reader, such as a log, an export or an HTTP response
//
// The search is case-insensitive. It also finds text that is JSON-escaped, base64-,
// hex- or URL-encoded, compressed with gzip or zlib, encoded in several of these ways,
// or split across two pages of a SQLite file.
//
// Search before erasing the person as well. Otherwise the test may pass only because
// the text was never stored.
func Find(tb testing.TB, text string, places ...any) []string {
	tb.Helper()
	if len(text) < minText {
		tb.Fatalf("persistencetest: %q is too short to be found for sure: give at least %d bytes", text, minText)
	}
	f := &finder{text: newNeedle(text)}
	for _, place := range places {
		if err := f.search(tb.Context(), place); err != nil {
			tb.Fatalf("persistencetest: %v", err)
		}
	}
	return f.found
}

// minText is a length at which random bytes almost never match.
const minText = 5

type finder struct {
	text  needle
	found []string
}

func (f *finder) search(ctx context.Context, place any) error {
	switch place := place.(type) {
	case journal.Journal:
		return f.searchJournal(ctx, place)
	case *sql.DB:
		return f.searchDatabase(ctx, place)
	case string:
		return f.searchFiles(place)
	case io.Reader:
		b, err := io.ReadAll(place)
		f.check(b, "%T", place)
		return err
	}
	return fmt.Errorf("cannot search a %T: pass a journal.Journal, a *sql.DB, a pattern of files or an io.Reader", place)
}

// check adds the name of a place if it has the text.
func (f *finder) check(b []byte, format string, args ...any) {
	if f.text.occursIn(b) {
		f.found = append(f.found, fmt.Sprintf(format, args...))
	}
}

func (f *finder) searchJournal(ctx context.Context, store journal.Journal) error {
	for next, more := journal.Cursor(""), true; more; {
		page, err := store.ListStreams(ctx, next, 0)
		if err != nil {
			return err
		}
		for _, st := range page.Streams {
			if err := f.searchStream(ctx, store, st); err != nil {
				return err
			}
		}
		next, more = page.Next, page.More
	}
	return nil
}

func (f *finder) searchStream(ctx context.Context, store journal.Journal, st journal.Stream) error {
	name := st.Type + "/" + st.ID
	kind, _ := record.Of(st.Type)
	st = record.ForReading(st.Type, st.ID)
	f.check([]byte(st.ID), "%s: its id", name)

	for after, more := uint64(0), true; more; {
		page, err := store.Read(ctx, st, after, 0)
		if err != nil {
			return err
		}
		after = max(after, page.Forgotten)
		for i := range page.Events {
			e := &page.Events[i]
			f.check(e.Payload, "%s: event %d, %s", name, e.Seq, e.Type)
			after = e.Seq
		}
		more = page.More
	}

	snap, _, err := store.Snapshot(ctx, st)
	if err != nil {
		return err
	}
	f.check(snap.Payload, "%s: snapshot", name)

	for next, more := journal.Cursor(""), true; more; {
		page, err := store.ListCommands(ctx, st, next, 0)
		if err != nil {
			return err
		}
		for i := range page.Commands {
			c := &page.Commands[i]
			f.check([]byte(c.ID), "%s: id of command %s", name, c.ID)
			f.check(c.Reply, "%s: reply of command %s", name, c.ID)
			// Recorded responses are encrypted. They count only as long as they can still be decrypted.
			if box, ok := requestlog.BoxIn(c.Reply); ok && kind == record.Requests {
				text, err := box.Open(ctx, store, nil)
				if err != nil && !errors.Is(err, erasure.ErrErased) && !errors.Is(err, erasure.ErrNoKeyring) {
					return err
				}
				f.check(text, "%s: recorded response %s", name, c.ID)
			}
		}
		next, more = page.Next, page.More
	}
	return nil
}

// searchDatabase searches every row of every table.
func (f *finder) searchDatabase(ctx context.Context, db *sql.DB) error {
	const sqlite = `SELECT '"' || replace(name, '"', '""') || '"' FROM sqlite_master WHERE type = 'table' ORDER BY name`
	const others = `SELECT quote_ident(table_schema) || '.' || quote_ident(table_name) FROM information_schema.tables
		WHERE table_type = 'BASE TABLE' AND table_schema NOT IN ('pg_catalog', 'information_schema') ORDER BY 1`
	names, err := queryColumn(ctx, db, sqlite)
	if err != nil {
		if names, err = queryColumn(ctx, db, others); err != nil {
			return fmt.Errorf("listing the tables of the database: %w", err)
		}
	}
	for _, table := range names {
		if err := f.searchTable(ctx, db, table); err != nil {
			return fmt.Errorf("table %s: %w", table, err)
		}
	}
	return nil
}

func queryColumn(ctx context.Context, db *sql.DB, query string) (out []string, err error) {
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // Err has the error that matters
	for rows.Next() {
		var s string
		if err := rows.Scan(&s); err != nil {
			return nil, err
		}
		out = append(out, s)
	}
	return out, rows.Err()
}

func (f *finder) searchTable(ctx context.Context, db *sql.DB, table string) error {
	rows, err := db.QueryContext(ctx, "SELECT * FROM "+table) // the name is quoted
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // Err has the error that matters

	columns, err := rows.Columns()
	if err != nil {
		return err
	}
	values := make([]any, len(columns))
	into := make([]any, len(columns))
	for i := range values {
		into[i] = &values[i]
	}

	for n := 1; rows.Next(); n++ {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		for i, v := range values {
			b, ok := v.([]byte)
			if !ok {
				b = fmt.Append(nil, v)
			}
			f.check(b, "table %s: row %d, %s", table, n, columns[i])
		}
	}
	return rows.Err()
}

func (f *finder) searchFiles(pattern string) error {
	names, err := filepath.Glob(pattern)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return fmt.Errorf("there is no file %s", pattern)
	}

	// A SQLite checkpoint moves data from name-wal to name. Reverse order reads the log first, so
	// data that moves during the search is still found.
	first := len(f.found)
	for _, name := range slices.Backward(names) {
		info, err := os.Stat(name)
		if err != nil || info.IsDir() {
			if os.IsNotExist(err) { // for example the log of a database that was closed
				continue
			}
			return err
		}
		b, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if f.text.occursIn(b) || (bytes.HasPrefix(b, []byte(sqliteMagic)) && f.text.occursAcrossPages(b)) {
			f.found = slices.Insert(f.found, first, name)
		}
	}
	return nil
}
