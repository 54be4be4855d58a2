//go:build postgres

package postgres_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/internal/yeartest"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

func TestDatabaseLastsForYears(t *testing.T) {
	store, _ := yearsStore(t)
	yeartest.Run(t, store)
}

func TestExpiredCartsStaySmallForYears(t *testing.T) {
	const limit = 900
	store, size := yearsStore(t)
	if err := store.Open(t).Close(); err != nil {
		t.Fatal(err)
	}

	empty := size()
	count := yeartest.Carts(t, store)
	each := (size() - empty) / int64(count)
	t.Logf("%d carts have left %d bytes each", count, each)
	if each > limit {
		t.Errorf("got %d bytes per cart, want at most %d", each, limit)
	}
}

// yearsStore returns a store whose connections look for functions in the schema years first, so that the server has
// the time of the test. Halfway through, its data moves to a new server by pg_dump. size returns the bytes of its
// tables and indexes after VACUUM FULL.
func yearsStore(t *testing.T) (_ yeartest.Store, size func() int64) {
	t.Helper()
	schema := freshSchema(t)
	t.Cleanup(func() { execSQL(t, "DROP SCHEMA years CASCADE") })
	execSQL(t, "CREATE SCHEMA years", "CREATE TABLE years.clock (at timestamptz NOT NULL)", "INSERT INTO years.clock VALUES ('2000-01-01Z')",
		"CREATE FUNCTION years.now() RETURNS timestamptz STABLE LANGUAGE sql AS 'SELECT at FROM years.clock'",
		"CREATE FUNCTION years.clock_timestamp() RETURNS timestamptz STABLE LANGUAGE sql AS 'SELECT at FROM years.clock'")
	ctx := context.Background() // outlives the test's in clean-ups
	var hand *pgx.Conn
	url, fresh := os.Getenv(urlEnv), another(t, nil)
	size = func() (bytes int64) {
		conn := connect(t, url) //nolint:contextcheck // uses the test's context
		_, err := conn.Exec(ctx, "VACUUM FULL")
		const sum = "SELECT sum(pg_total_relation_size(c.oid))::int8 FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = $1 AND relkind = 'r'"
		if err := errors.Join(err, conn.QueryRow(ctx, sum, schema).Scan(&bytes)); err != nil {
			t.Fatal(err)
		}
		return bytes
	}
	return yeartest.Store{
		Open: func(t *testing.T) journal.Journal {
			return open(t, postgres.Config{URL: url + " search_path=years,pg_catalog", Schema: schema, IdleTimeout: time.Hour})
		},
		Move: func(t *testing.T) {
			dump := filepath.Join(server.Dir, "years.sql")
			err := errors.Join(
				server.Command("pg_dump", append(server.Options(), "-n", `"`+schema+`"`, "-n", "years", "-f", dump, "postgres")...),                     //nolint:contextcheck // it has its own time limit
				server.Command("psql", append(fresh.Options(), "-q", "-v", "ON_ERROR_STOP=1", "-f", dump, "-c", renumberSQL(t, schema), "postgres")...), //nolint:contextcheck // it has its own time limit
				hand.Close(ctx),
			)
			if err != nil {
				t.Fatal(err)
			}
			url, hand = fresh.URL(), nil
		},
		SetClock: func(t *testing.T, now time.Time) {
			var err error
			if hand == nil { // in the bubble
				if hand, err = pgx.Connect(ctx, url); err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = hand.Close(ctx) })
			}
			if _, err = hand.Exec(ctx, "UPDATE years.clock SET at = $1", now); err != nil {
				t.Error(err)
			}
		},
	}, size
}
