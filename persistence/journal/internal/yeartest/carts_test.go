//go:build system

package yeartest_test

import (
	"database/sql"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/internal/yeartest"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

func TestSizeOfExpiredCarts(t *testing.T) {
	slowtest.Skip(t)
	const limit = 500
	path := filepath.Join(t.TempDir(), "journal.db")
	open := func(t *testing.T) journal.Journal {
		t.Helper()
		s, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	if err := open(t).Close(); err != nil {
		t.Fatal(err)
	}

	empty := vacuumedSize(t, path)
	count := yeartest.Carts(t, yeartest.Store{Seed: seed, Open: open})
	each := (vacuumedSize(t, path) - empty) / int64(count)
	t.Logf("%d carts have left %d bytes each", count, each)
	if each > limit {
		t.Errorf("got %d bytes per cart, want at most %d", each, limit)
	}
}

func vacuumedSize(t *testing.T, path string) int64 {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	vacuumed := filepath.Join(t.TempDir(), "vacuumed.db")
	if _, err := db.ExecContext(t.Context(), "VACUUM INTO ?", vacuumed); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(vacuumed)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}
