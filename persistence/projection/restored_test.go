package projection_test

import (
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// The journal is restored from a backup that the view is ahead of, and others have
// written to it before the view looks: the view has every event that there is now.
func TestViewAheadOfRestoredJournalMissesNothing(t *testing.T) {
	slowtest.Skip(t)
	for _, later := range []int{0, 1, 60} { // new events before the view starts
		dir := t.TempDir()
		path, backup := filepath.Join(dir, "j.db"), filepath.Join(dir, "backup.db")
		db := openSQLite(t)
		execute(t, db, total)
		s := openJournal(t, path)
		l := newLedger(t, s)
		for n := range 30 {
			l.deposit(account(n), 1, 2)
		}
		if err := s.Backup(t.Context(), backup); err != nil {
			t.Fatal(err)
		}

		// What will be lost: other entities and more events of some.
		for n := 30; n < 40; n++ {
			l.deposit(account(n), 5)
		}
		b := bind(t, fast(projection.Config[Deposited, *sql.Tx]{View: projection.SQLite(db)}), s, persistence.BindOptions{})
		run := start(t, b, process(0, 1, 1))
		wantBehind(t, b, 0)
		run.end(t)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}

		for _, f := range []string{path, path + "-wal", path + "-shm"} {
			if err := os.Remove(f); err != nil && !errors.Is(err, os.ErrNotExist) {
				t.Fatal(err)
			}
		}

		if err := os.Rename(backup, path); err != nil {
			t.Fatal(err)
		}

		s = openJournal(t, path)
		token, err := s.Claim(t.Context(), oneShard, 2, 1, "writer")
		if err != nil {
			t.Fatal(err)
		}

		after := &ledger{t: t, store: s, typ: l.typ, token: token, seqs: map[string]uint64{}, sums: map[string]int{}}
		for n := range later {
			after.deposit(account(100+n), 7)
		}
		b = bind(t, fast(projection.Config[Deposited, *sql.Tx]{View: projection.SQLite(db)}), s, persistence.BindOptions{})
		p := process(0, 1, 1)
		p.Generation = 2
		run = start(t, b, p)
		after.deposit(account(200), 7)
		for id, sum := range after.sums {
			l.sums[id], l.seqs[id] = sum, after.seqs[id]
		}

		waittest.Until(t, "all new events", func() bool {
			n := 0
			if err := db.QueryRowContext(t.Context(), "SELECT count(*) FROM total").Scan(&n); err != nil {
				t.Fatal(err)
			}
			return n >= len(l.seqs)
		})
		status := wantBehind(t, b, 0)
		restored := 0
		for _, slice := range status.Slices {
			if !slice.Restored.IsZero() {
				restored++
			}
		}

		if restored == 0 {
			t.Errorf("%d events before: no slice says that its journal was restored", later)
		}
		l.wantTotals(db) // with what was lost, and each event once
		run.end(t)
	}
}
