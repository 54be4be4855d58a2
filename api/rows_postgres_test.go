//go:build postgres

package api_test

import (
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

func TestColumnTypesOnPostgreSQL(t *testing.T) {
	server, err := pgtest.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Remove() })

	db, err := postgres.OpenView(postgres.Config{URL: server.URL()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })

	fillInvoices(t, projection.PostgreSQL(db))
	checkPortableColumns(t, db)
	checkOrdinaryScans(t, db)

	// The guide warns about these differences from SQLite.
	checkRows[string](t, db, `SELECT sum(price) FROM invoice`, `["0.30"]`)
	checkTimes(t, db, `SELECT zoneless FROM invoice WHERE n = 1`, "2030-05-01T12:00:00.5Z")
	checkRows[int](t, db, `SELECT n FROM invoice WHERE n < 3 ORDER BY zoned`, `[1,2]`)
	checkRows[int](t, db, `SELECT n FROM invoice ORDER BY cents`, `[2,1,3]`)
	checkRowsFail[bool](t, db, `SELECT max(paid) FROM invoice`, "does not exist")
}
