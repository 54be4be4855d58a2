//go:build compat || record

package compat

import (
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestBankResumesFromPostgreSQLDatabase(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r release) {
		store := database(t, string(r))
		psql(t, store, "-f", r.path("bank.postgres.sql"))
		n := serve(t, built(t, "demo-bank"), "--store="+store)
		checkBank(t, n, r.path("bank.postgres.json"))
		n.stop(t)
	})
}

func TestCheckStoreWithPostgreSQLReader(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r release) {
		name := "reader_" + string(r)
		store := database(t, name)
		psql(t, store, "-f", r.path("bank.postgres.sql"), "-c", "CREATE ROLE "+name+" LOGIN PASSWORD 'reader'",
			"-c", "GRANT USAGE ON SCHEMA holdfast TO "+name, "-c", "GRANT SELECT ON ALL TABLES IN SCHEMA holdfast TO "+name)
		u, err := url.Parse(store)
		if err != nil {
			t.Fatal(err)
		}
		u.User = url.UserPassword(name, "reader")
		checkStore(t, 0, built(t, "demo-bank"), u.String())
	})
}

func TestRestoreRenameAndMoveInPostgreSQL(t *testing.T) {
	live, restored := database(t, "live"), database(t, "restored")
	restoredRenamedAndMoved(t, live, func() string {
		file := filepath.Join(t.TempDir(), "dump.sql")
		if out, err := exec.CommandContext(t.Context(), "pg_dump", "--dbname="+live, "--file="+file).CombinedOutput(); err != nil {
			t.Fatalf("pg_dump: %v\n%s", err, out)
		}
		psql(t, restored, "-f", file)
		return restored
	})
}

// database makes one on the server that the variables of PostgreSQL's clients name, and
// returns its URL.
func database(t *testing.T, name string) string {
	t.Helper()
	if os.Getenv("PGHOST") == "" {
		t.Fatal("PGHOST is not set: run this test with 'go run ./internal/dev/testutil/provide postgresql'")
	}
	psql(t, "postgres:///postgres", "-c", `CREATE DATABASE "`+name+`"`)
	u := url.URL{
		Scheme: "postgres", User: url.UserPassword(os.Getenv("PGUSER"), os.Getenv("PGPASSWORD")),
		Host: os.Getenv("PGHOST") + ":" + os.Getenv("PGPORT"), Path: name, RawQuery: "sslmode=disable",
	}
	return u.String()
}

func psql(t *testing.T, store string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "psql", append([]string{"--quiet", "--no-psqlrc", "--set=ON_ERROR_STOP=1", "--dbname=" + store}, args...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("psql %v: %v\n%s", args, err, out)
	}
}
