package bench

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

// sqliteAppend compares appends through the store with the same engine driven
// directly: the same rows, into a copy of the same file with the same settings,
// by one committer that groups in the same way, without fence and checks.
func sqliteAppend(tb testing.TB, p turns.Pace, streams, writers int) (o turns.Outcome, grouped float64) {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "journal.sqlite")
	fillSQLite(tb, path, streams)
	direct := directSQLite(tb, path+".direct", path, streams)
	store, err := sqlite.Open(within(tb), sqlite.Config{Path: path})
	if err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() { _ = store.Close() })
	s := turns.Claim(tb, store, "account", 256, streams, 3)
	o = turns.Compare(tb, p,
		turns.Side{Name: "direct", Run: direct.events.Run(tb, writers)},
		turns.Side{Name: "store", Run: s.Run(tb, writers, false)},
		turns.Side{Name: "direct, with command", Run: direct.commands.Run(tb, writers)},
		turns.Side{Name: "store, with command", Run: s.Run(tb, writers, true), Of: 2})
	return o, direct.events.Grouped()
}

// fillSQLite makes a journal in which each stream has three events.
func fillSQLite(tb testing.TB, path string, streams int) {
	tb.Helper()
	store, err := sqlite.Open(within(tb), sqlite.Config{Path: path})
	if err != nil {
		tb.Fatal(err)
	}
	turns.Claim(tb, store, "account", 256, streams, 0).Fill(tb, 3)
	if err := store.Close(); err != nil { // moves the log into the file
		tb.Fatal(err)
	}
}

// directSides write events, and events with commands, to one file.
type directSides struct{ events, commands *turns.Direct }

func directSQLite(tb testing.TB, path, from string, streams int) directSides {
	tb.Helper()
	copyFile(tb, path, from)
	db, err := sql.Open("sqlite", "file:"+path+"?_pragma=synchronous(FULL)&_pragma=wal_autocheckpoint(4000)&_pragma=cache_size(-65536)")
	if err != nil {
		tb.Fatal(err)
	}

	db.SetMaxOpenConns(1)
	tb.Cleanup(func() { _ = db.Close() })
	ctx := context.Background()
	conn, err := db.Conn(ctx)
	if err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() { _ = conn.Close() })
	prepare := func(query string) *sql.Stmt {
		st, err := conn.PrepareContext(ctx, query)
		if err != nil {
			tb.Fatal(err)
		}
		return st
	}
	const row, many = "(?,?,?,?,?,?,?,?,?,?,?,?)", 32
	insert := "INSERT INTO events (type,shard,pid,seq,generation,epoch,activation,ts,event,version,slice,payload) VALUES "
	begin, commit := prepare("BEGIN IMMEDIATE"), prepare("COMMIT")
	insertOne, insertMany := prepare(insert+row), prepare(insert+strings.Repeat(row+",", many-1)+row)
	insertCommand := prepare("INSERT INTO command (type,pid,id,hash,reply,seq,ts) VALUES (?,?,?,?,?,?,?)")
	body, hash := make([]byte, turns.Payload), make([]byte, 16)
	write := func(rows []turns.Row, command bool) error {
		if _, err := begin.ExecContext(ctx); err != nil {
			return err
		}
		var args []any
		for _, r := range rows {
			id, now := turns.ID(r.Stream), time.Now().UnixNano()
			args = append(args, "account", r.Stream%256, id, int64(r.Seq), 1, 1, 1, now, "deposited", 1, r.Stream%journal.Slices, body)
			if command {
				if _, err := insertCommand.ExecContext(ctx, "account", id, fmt.Sprint(r.Stream, "/", r.Seq), hash, []byte("ok"), int64(r.Seq), now); err != nil {
					return err
				}
			}
		}

		const columns = 12
		for len(args) > 0 {
			st, n := insertMany, many*columns
			if len(args) < n {
				st, n = insertOne, columns
			}
			if _, err := st.ExecContext(ctx, args[:n]...); err != nil {
				return err
			}
			args = args[n:]
		}
		_, err := commit.ExecContext(ctx)
		return err
	}
	return directSides{ // never at once
		events:   turns.Drive(tb, streams, 3, func(rows []turns.Row) error { return write(rows, false) }),
		commands: turns.Drive(tb, streams, 1<<20, func(rows []turns.Row) error { return write(rows, true) }),
	}
}

func copyFile(tb testing.TB, to, from string) {
	tb.Helper()
	in, err := os.Open(from)
	if err != nil {
		tb.Fatal(err)
	}
	defer in.Close() //nolint:errcheck // only read

	out, err := os.Create(to)
	if err != nil {
		tb.Fatal(err)
	}
	if _, err := io.Copy(out, in); err != nil {
		tb.Fatal(err)
	}
	if err := out.Close(); err != nil {
		tb.Fatal(err)
	}
}

// BenchmarkSQLiteAppend: at least 0.7 of the engine with 64 writers.
func BenchmarkSQLiteAppend(b *testing.B) {
	for _, streams := range sizes(64, 100_000) {
		for _, writers := range []int{1, 64} {
			b.Run(fmt.Sprintf("streams=%d/writers=%d", streams, writers), func(b *testing.B) {
				for b.Loop() {
					o, grouped := sqliteAppend(b, fullPace(), streams, writers)
					b.ReportMetric(o.Rate[0], "direct/s")
					b.ReportMetric(o.Rate[1], "appends/s")
					b.ReportMetric(o.Ratio[1], "of-direct")
					b.ReportMetric(o.Rate[3], "with-command/s")
					b.ReportMetric(o.Ratio[3], "with-command-of-direct")
					b.ReportMetric(grouped, "direct-rows/commit")
				}
				quiet(b)
			})
		}
	}
}
