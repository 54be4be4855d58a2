package sqlite

import (
	"database/sql"
	"os"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// The log of a journal and of a view grows while another program reads, and is small again
// after the next writes, of which a journal without calls has one a minute.
func TestLogShrinksAfterLongRead(t *testing.T) {
	slowtest.Skip(t)
	text := make([]byte, 1<<20)
	t.Run("journal", func(t *testing.T) {
		s, tok := idle(t)
		pass(t, s.writer, 1) // it counts the minutes from then on
		next := uint64(0)
		logShrinks(t, s.cfg.Path, func() {
			a := newAppend(tok, "a", next)
			a.Events = []journal.Event{{Type: "noted", Payload: text}}
			mustCommit(t, s, a)
			next++
		}, func() { pass(t, s.writer, 1) })
	})
	t.Run("view", func(t *testing.T) {
		path := t.TempDir() + "/view.db"
		db, err := OpenView(t.Context(), path)
		if err != nil {
			t.Fatal(err)
		}
		defer closed(t, db)
		exec := func(statement string, args ...any) {
			t.Helper()
			if _, err := db.ExecContext(t.Context(), statement, args...); err != nil {
				t.Fatal(err)
			}
		}
		exec("CREATE TABLE line (at INTEGER, text BLOB)")
		logShrinks(t, path, func() { exec("INSERT INTO line VALUES (1, ?)", text) }, func() { exec("UPDATE line SET at=at+1 WHERE rowid=1") })
	})
}

func logShrinks(t *testing.T, path string, write, little func()) {
	t.Helper()
	size := func() int64 {
		info, err := os.Stat(path + "-wal")
		if err != nil {
			t.Fatal(err)
		}
		return info.Size()
	}
	write()
	other, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	defer closed(t, other)

	reader, err := other.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	var tables int
	if err := reader.QueryRowContext(t.Context(), "SELECT count(*) FROM sqlite_schema").Scan(&tables); err != nil {
		t.Fatal(err)
	}

	for size() < 2*logSize {
		write()
	}
	if err := reader.Rollback(); err != nil {
		t.Fatal(err)
	}

	little()
	little()
	if got := size(); got > logSize {
		t.Errorf("got a log of %d bytes after the reader has gone, want at most %d", got, logSize)
	}
}
