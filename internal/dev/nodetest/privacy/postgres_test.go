//go:build postgres

package privacy_test

import (
	"net/url"
	"os"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// Run it with 'go run ./internal/dev/testutil/provide postgresql'.
func TestReadingWritesNothingOnPostgreSQL(t *testing.T) {
	store := (&url.URL{
		Scheme: "postgres", User: url.UserPassword(os.Getenv("PGUSER"), os.Getenv("PGPASSWORD")),
		Host: os.Getenv("PGHOST") + ":" + os.Getenv("PGPORT"), Path: os.Getenv("PGDATABASE"), RawQuery: "sslmode=disable",
	}).String()
	db, err := open.View(store)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close() //nolint:errcheck // it was only read
	checkReadOnly(t, store, connector(t, store), func() []string {
		return dumpSQL(t, db, `SELECT 'holdfast.' || tablename FROM pg_tables WHERE schemaname = 'holdfast'`)
	})
}
