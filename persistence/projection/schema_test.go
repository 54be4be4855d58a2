package projection_test

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

type counted struct{ By int }

// prepare is the start of a node whose program has a view of some version and schema.
func prepare(t *testing.T, db *sql.DB, version int, schema ...string) error {
	t.Helper()
	source := persistence.NewType("counter", func(n int, e counted) int { return n + e.By })
	b, err := projection.New(projection.Config[counted, *sql.Tx]{
		Name: "counts", Version: version, Source: source, View: projection.SQLite(db), Schema: schema,
		Handle: func(context.Context, *sql.Tx, projection.Envelope[counted]) error { return nil },
	}).Bind(memory.New(), persistence.BindOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return b.Prepare(t.Context())
}

const (
	countTable = `CREATE TABLE count (entity TEXT PRIMARY KEY, n INTEGER)`
	countIndex = `CREATE INDEX count_n ON count (n)`
)

func TestViewTablesAreCreatedOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "view.db")
	var nodes sync.WaitGroup
	for range 8 {
		db := openFile(t, path)
		// Connect one at a time, because the busy timeout does not apply while the log of a new file is being created.
		if err := db.PingContext(t.Context()); err != nil {
			t.Fatal(err)
		}
		nodes.Go(func() {
			if err := prepare(t, db, 1, countTable, countIndex); err != nil {
				t.Error(err)
			}
		})
	}
	nodes.Wait()
	if _, err := openFile(t, path).ExecContext(t.Context(), `INSERT INTO count VALUES ('a', 1)`); err != nil {
		t.Error(err)
	}
}

func TestChangedSchemaRequiresNewVersion(t *testing.T) {
	db := openSQLite(t)
	if err := prepare(t, db, 1, countTable); err != nil {
		t.Fatal(err)
	}
	if err := prepare(t, db, 1, strings.ReplaceAll(countTable, " (", "\n\t(")); err != nil {
		t.Errorf("the same with other white space: got %v", err)
	}
	var changed *projection.SchemaError
	err := prepare(t, db, 1, countTable, countIndex)
	if !errors.As(err, &changed) || changed.Err != nil || !strings.Contains(err.Error(), "higher Version") {
		t.Errorf("with an index more: got %v, want that it needs a higher version", err)
	}
	if err := prepare(t, db, 2, strings.ReplaceAll(countTable, "count", "count2")); err != nil {
		t.Errorf("version 2: got %v", err)
	}
}

func TestRejectedSchemaStatementChangesNothing(t *testing.T) {
	db := openSQLite(t)
	err := prepare(t, db, 1, countTable, `CREATE TABEL oops`)
	if _, ok := errors.AsType[*projection.SchemaError](err); !ok || !strings.Contains(err.Error(), "CREATE TABEL oops") {
		t.Errorf("got %v, want the statement that is wrong", err)
	}
	if err := prepare(t, db, 1, countTable); err != nil {
		t.Errorf("corrected: got %v, want that the tables are made now", err)
	}
}
