package sqlite

import (
	"fmt"
	"path/filepath"
	"testing"

	lib "modernc.org/sqlite"
)

// A view keeps its statements prepared, which nobody may notice.
func TestViewStatementsMatchDriver(t *testing.T) {
	db, err := OpenView(t.Context(), filepath.Join(t.TempDir(), "view.db"))
	if err != nil {
		t.Fatal(err)
	}
	db.SetMaxOpenConns(1)
	exec := func(statement string, args ...any) {
		t.Helper()
		if _, err := db.ExecContext(t.Context(), statement, args...); err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
	}
	const insert, get = "INSERT INTO line (n, text) VALUES (?, ?)", "SELECT text FROM line WHERE n>=? ORDER BY n"
	for _, columns := range []string{"text TEXT", "more INTEGER, text TEXT"} { // the table changes under the statements
		exec("CREATE TABLE line (n INTEGER PRIMARY KEY, " + columns + ")")
		for n := range 4 {
			exec(insert, n, fmt.Sprint("line ", n))
		}
		tx, err := db.BeginTx(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}

		rows, err := tx.QueryContext(t.Context(), get, 1)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for rows.Next() {
			var outer, inner string
			if err := rows.Scan(&outer); err != nil {
				t.Fatal(err)
			}
			// The same statement while its rows are read, and more than are kept.
			if err := tx.QueryRowContext(t.Context(), get, 3).Scan(&inner); err != nil {
				t.Fatal(err)
			}
			for n := range maxStatements {
				var same int
				if err := tx.QueryRowContext(t.Context(), fmt.Sprintf("SELECT ?+%d", n), 1).Scan(&same); err != nil || same != n+1 {
					t.Fatalf("got %d, %v, want %d", same, err, n+1)
				}
			}
			got += outer + "/" + inner + " "
		}

		if err := rows.Err(); err != nil {
			t.Fatal(err)
		}
		if want := "line 1/line 3 line 2/line 3 line 3/line 3 "; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if err := rows.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := tx.ExecContext(t.Context(), insert, 1, "again"); err == nil {
			t.Error("a second line 1 was accepted")
		}
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
		exec("INSERT INTO line (n) VALUES (?); DELETE FROM line WHERE n=?", 7, 7)
		exec("DROP TABLE line")
	}

	exec("VACUUM")

	conn, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := conn.Raw(func(c any) error {
		_, ok := c.(interface {
			NewBackup(to string) (*lib.Backup, error)
		})
		if !ok {
			return fmt.Errorf("a %T cannot make a backup", c)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}

	if err := conn.Close(); err != nil {
		t.Error(err)
	}
	if err := db.Close(); err != nil {
		t.Error(err)
	}
}
