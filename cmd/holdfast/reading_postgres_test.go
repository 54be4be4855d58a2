//go:build postgres

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
)

func TestReadingLeavesPostgreSQLUnchanged(t *testing.T) {
	db, err := pgtest.Start()
	mustSucceed(t, err)
	t.Cleanup(func() { mustSucceed(t, db.Remove()) })
	store := "postgres://holdfast@" + db.Addr() + "/postgres?sslmode=disable"
	tool := func(name string, args ...string) string {
		out, err := exec.CommandContext(t.Context(), filepath.Join(db.Bin, name), append(args, "--dbname="+store)...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", name, err, out)
		}
		return string(out)
	}
	randomKey := regexp.MustCompile(`(?m)^\\(un)?restrict .*`)
	dump := func() string { return randomKey.ReplaceAllString(tool("pg_dump"), "") }
	checkReading(t, store, true, dump)
	tool("psql", "-v", "ON_ERROR_STOP=1", "-f", release1+"bank.postgres.sql")
	checkReading(t, store, false, dump)
}

func TestReadingWarnsAboutPostgreSQLStandby(t *testing.T) {
	db, err := pgtest.Start()
	mustSucceed(t, err)
	t.Cleanup(func() { mustSucceed(t, db.Remove()) })
	store := "postgres://holdfast@" + db.Addr() + "/postgres?sslmode=disable"
	mustSucceed(t, exec.CommandContext(t.Context(), filepath.Join(db.Bin, "psql"), "-v", "ON_ERROR_STOP=1", "-f", release1+"bank.postgres.sql", store).Run())
	verify := func(standby bool) {
		t.Helper()
		code, got := output("journal verify " + store)
		if code != 0 || strings.Contains(got, "may lack the latest commits") != standby {
			t.Errorf("standby=%t: got exit code %d and %q, want 0, and a warning only for a standby", standby, code, got)
		}
	}
	verify(false)
	mustSucceed(t, db.Stop("fast"))
	mustSucceed(t, os.WriteFile(filepath.Join(db.Data(), "standby.signal"), nil, 0o600))
	mustSucceed(t, os.Chmod(filepath.Join(db.Data(), "standby.signal"), 0o666)) // the server may run as another user
	mustSucceed(t, db.Start())
	verify(true)
}
