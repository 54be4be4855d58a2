//go:build postgres

package postgres_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// urlEnv has the server's URL for processes that the tests start.
const urlEnv = "HOLDFAST_TEST_POSTGRES_URL"

// server is the temporary cluster of this run. It is nil in processes that tests start.
var server *pgtest.Server

func TestMain(m *testing.M) {
	if os.Getenv(urlEnv) != "" {
		os.Exit(m.Run())
	}
	var err error
	if server, err = pgtest.Start(); err != nil {
		fmt.Fprintln(os.Stderr, "postgres tests:", err)
		os.Exit(1)
	}

	code := 1
	if err := os.Setenv(urlEnv, server.URL()); err == nil {
		code = m.Run()
	}
	if err := server.Remove(); err != nil {
		fmt.Fprintln(os.Stderr, "postgres tests:", err)
		code = 1
	}
	os.Exit(code)
}

var schemas atomic.Int64

// freshSchema returns the name of a schema that does not exist yet, and drops it after the test.
func freshSchema(tb testing.TB) string {
	tb.Helper()
	name := fmt.Sprintf("test %d", schemas.Add(1))
	tb.Cleanup(func() { execSQL(tb, "DROP SCHEMA IF EXISTS "+pgx.Identifier{name}.Sanitize()+" CASCADE") })
	return name
}

// session returns a connection for the test itself.
func session(tb testing.TB) *pgx.Conn {
	tb.Helper()
	return connect(tb, os.Getenv(urlEnv))
}

func connect(tb testing.TB, url string) *pgx.Conn {
	tb.Helper()
	ctx := context.Background() // outlives tb.Context in clean-ups
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = conn.Close(ctx) })
	return conn
}

func execSQL(tb testing.TB, stmts ...string) {
	tb.Helper()
	conn := session(tb)
	for _, s := range stmts {
		if _, err := conn.Exec(context.Background(), s); err != nil {
			tb.Fatalf("%s: %v", s, err)
		}
	}
}

// set changes a setting of the server, and returns when a connection has it. An empty value restores the
// default, which is off.
func set(tb testing.TB, setting, value string) {
	tb.Helper()
	statement, want := "ALTER SYSTEM SET "+setting+" = "+value, value
	if value == "" {
		statement, want = "ALTER SYSTEM RESET "+setting, "off"
	}
	execSQL(tb, statement, "SELECT pg_reload_conf()")
	conn := session(tb)
	waittest.Until(tb, statement, func() bool {
		var is string
		err := conn.QueryRow(context.Background(), "SHOW "+setting).Scan(&is)
		return err == nil && is == want
	})
}

func open(tb testing.TB, cfg postgres.Config) *postgres.Store {
	tb.Helper()
	if cfg.URL == "" {
		cfg.URL = os.Getenv(urlEnv)
	}
	s, err := postgres.Open(context.Background(), cfg)
	if err != nil {
		tb.Fatalf("Open: %v", err)
	}
	return s
}

func closing(tb testing.TB, s *postgres.Store) *postgres.Store {
	tb.Helper()
	tb.Cleanup(func() {
		if err := s.Close(); err != nil {
			tb.Errorf("Close: %v", err)
		}
	})
	return s
}

// quoted is a table of a schema, for SQL.
func quoted(schema, table string) string { return pgx.Identifier{schema, table}.Sanitize() }

// schemaOf makes a schema's name of a directory's.
func schemaOf(dir string) string {
	name := strings.ReplaceAll(dir, "/", "_")
	return name[max(0, len(name)-60):]
}
