package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// TestImmediateBusyErrorIsRetried enables the write-ahead log while a reader holds the file. Without a busy timeout,
// the first attempt is always rejected. The reader then finishes.
func TestImmediateBusyErrorIsRetried(t *testing.T) {
	db, err := sql.Open("sqlite", dsn(filepath.Join(t.TempDir(), "view.db"), "busy_timeout(0)"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close() //nolint:errcheck // nothing is asked of it any more
	if _, err := db.ExecContext(t.Context(), "CREATE TABLE line (text TEXT)"); err != nil {
		t.Fatal(err)
	}

	reader, err := db.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	lines := 0
	if err := reader.QueryRowContext(t.Context(), "SELECT count(*) FROM line").Scan(&lines); err != nil {
		t.Fatal(err)
	}

	refused := 0
	err = retryWhileBusy(t.Context(), func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, "PRAGMA journal_mode=WAL")
		if err != nil {
			refused++
			_ = reader.Rollback() // without a reader the next attempt succeeds
		}
		return err
	})
	if err != nil || refused != 1 {
		t.Errorf("got %v after %d refusals, want success after one", err, refused)
	}
}

// TestViewOpensConcurrently: so do the nodes of a machine when they start.
func TestViewOpensConcurrently(t *testing.T) {
	slowtest.Skip(t)
	dir := t.TempDir()
	for round := range 20 {
		path := filepath.Join(dir, fmt.Sprintf("view %d?.db", round))
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				db, err := OpenView(t.Context(), path)
				if err != nil {
					t.Error(err)
					return
				}
				defer db.Close() //nolint:errcheck // nothing is asked of it any more
				if _, err := db.ExecContext(t.Context(), "CREATE TABLE IF NOT EXISTS line (text TEXT); INSERT INTO line VALUES ('a')"); err != nil {
					t.Error(err)
				}
			})
		}

		wg.Wait()
		db, err := OpenView(t.Context(), path)
		if err != nil {
			t.Fatal(err)
		}

		lines, mode := 0, ""
		if err := db.QueryRowContext(t.Context(), "SELECT count(*), (SELECT * FROM pragma_journal_mode) FROM line").Scan(&lines, &mode); err != nil || lines != 8 || mode != "wal" {
			t.Errorf("got %d lines in mode %q, %v, want 8 in wal", lines, mode, err)
		}
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	}
}
