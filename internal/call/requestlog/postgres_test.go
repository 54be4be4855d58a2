//go:build postgres

package requestlog_test

import (
	"net/url"
	"os"
	"testing"
)

// Run it with 'go run ./internal/dev/testutil/provide postgresql'.
func TestConcurrentPutsOnPostgreSQL(t *testing.T) {
	store := (&url.URL{
		Scheme: "postgres", User: url.UserPassword(os.Getenv("PGUSER"), os.Getenv("PGPASSWORD")),
		Host: os.Getenv("PGHOST") + ":" + os.Getenv("PGPORT"), Path: os.Getenv("PGDATABASE"), RawQuery: "sslmode=disable",
	}).String()
	agree(t, openStore(t, store), openStore(t, store), openStore(t, store))
}
