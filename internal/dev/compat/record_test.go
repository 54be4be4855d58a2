//go:build record

package compat

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	_ "github.com/holdfast-go/holdfast/persistence/journal/sqlite" // the driver
)

var name = flag.String("release", "", "folder of testdata to make, such as release2")

// keep moves the time of recorded replies fifty years on: a store drops those that are
// older than a day, and then nobody could ask for them again.
const keep = `UPDATE %scommand SET ts = ts + 1576800000000000000`

// TestRecord makes the records of a release from this version. Those that are there
// already stay as they are.
func TestRecord(t *testing.T) {
	r := release(*name)
	if *name == "" {
		t.Fatal("name the release: -release release2")
	}
	if _, err := os.Stat(r.path("")); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("%s is there already, and records are never changed: %v", r.path(""), err)
	}

	for _, folder := range []string{"bank", "chat"} {
		if err := os.MkdirAll(r.path(folder), 0o750); err != nil {
			t.Fatal(err)
		}
	}

	bank := serve(t, built(t, "demo-bank"), "--data="+r.path("bank"))
	r.writeJSON(t, "bank.json", fillBank(t, bank))
	r.settle(t, "bank/bank.sqlite")
	r.settle(t, "bank/bank-statements.sqlite")
	operate(t, "journal", "export", "--force", "--out", r.path("bank.jsonl"), "sqlite://"+r.path("bank/bank.sqlite"))

	chat := serve(t, built(t, "demo-chat"), "--data="+r.path("chat"), chatSecret)
	r.writeJSON(t, "chat.json", fillChat(t, chat))
	chat.stop(t)
	r.settle(t, "chat/chat.sqlite")

	r.recordPostgreSQL(t)
	r.recordProgram(t, "TestStored", "entities.sqlite")
	r.recordProgram(t, "TestStoredCoordination", "coordination.sqlite")
	r.recordProgram(t, "TestStoredRetries", "retries.sqlite")
	r.recordProgram(t, "TestStoredWaits", "waits.sqlite")
	r.recordProgram(t, "TestStoredExpiry", "expiry.sqlite")
	r.recordOrigin(t)
	r.tidy(t)
}

func (r release) write(t *testing.T, file string, data []byte) {
	t.Helper()
	if err := os.WriteFile(r.path(file), data, 0o600); err != nil {
		t.Fatal(err)
	}
}

func (r release) writeJSON(t *testing.T, file string, v any) {
	t.Helper()
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", " ")
	if err := encoder.Encode(v); err != nil {
		t.Fatal(err)
	}
	r.write(t, file, out.Bytes())
}

// recordOrigin says what the records are of.
func (r release) recordOrigin(t *testing.T) {
	t.Helper()
	commit, err := exec.CommandContext(t.Context(), "git", "rev-parse", "HEAD").Output()
	if err != nil {
		t.Fatal(err)
	}
	var schema string
	db, err := sql.Open("sqlite", r.path("bank/bank.sqlite"))
	if err == nil {
		err = errors.Join(db.QueryRowContext(t.Context(), `SELECT value FROM meta WHERE key = 'schema'`).Scan(&schema), db.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	r.write(t, "README.md", fmt.Appendf(nil, "# %s\n\nCommit %s. Its SQLite files have schema %s.\n", *name, bytes.TrimSpace(commit), schema))
}

// tidy leaves databases without what lies beside them while they are open.
func (r release) tidy(t *testing.T) {
	t.Helper()
	err := filepath.WalkDir(r.path(""), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.Contains(d.Name(), ".sqlite") || filepath.Ext(path) == ".sqlite" {
			return err
		}
		return os.Remove(path)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// settle keeps the recorded replies of a database, and writes its log into it.
func (r release) settle(t *testing.T, file string) {
	t.Helper()
	db, err := sql.Open("sqlite", r.path(file))
	if err != nil {
		t.Fatal(err)
	}

	var journals int
	err = db.QueryRowContext(t.Context(), `SELECT COUNT(*) FROM sqlite_master WHERE name = 'command'`).Scan(&journals)
	if err == nil && journals > 0 {
		_, err = db.ExecContext(t.Context(), fmt.Sprintf(keep, ""))
	}
	if err == nil {
		_, err = db.ExecContext(t.Context(), `PRAGMA wal_checkpoint(TRUNCATE)`)
	}
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
}

// recordPostgreSQL dumps a bank so that any server takes it, as docs/how-to/stores.md says.
func (r release) recordPostgreSQL(t *testing.T) {
	t.Helper()
	store := database(t, *name)
	n := serve(t, built(t, "demo-bank"), "--store="+store)
	r.writeJSON(t, "bank.postgres.json", fillBank(t, n))
	psql(t, store, "-c", fmt.Sprintf(keep, "holdfast."), "-c", `
		WITH numbered AS (SELECT type, pid, seq, row_number() OVER (ORDER BY xid, ord) AS n FROM holdfast.events)
		UPDATE holdfast.events e SET xid = '3', ord = n.n FROM numbered n WHERE e.type = n.type AND e.pid = n.pid AND e.seq = n.seq`)
	dump := exec.CommandContext(t.Context(), "pg_dump", "--no-owner", "--no-privileges", "--schema=holdfast", "--file="+r.path("bank.postgres.sql"), store)
	if out, err := dump.CombinedOutput(); err != nil {
		t.Fatalf("pg_dump: %v\n%s", err, out)
	}
}

// recordProgram runs a test of package program in the mode in which it writes a store.
func (r release) recordProgram(t *testing.T, test, store string) {
	t.Helper()
	file, err := filepath.Abs(r.path(store))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-run", "^"+test+"$", "./program")
	cmd.Env = append(os.Environ(), "HOLDFAST_COMPAT_MAKE="+file)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	r.settle(t, store)
}
