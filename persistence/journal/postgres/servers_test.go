//go:build postgres

package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// another starts a second server, which is removed after the test.
func another(t *testing.T, fill func(c *pgtest.Server) error) *pgtest.Server {
	t.Helper()
	start := func() (*pgtest.Server, error) { return pgtest.Start() }
	if fill != nil {
		start = func() (*pgtest.Server, error) { return pgtest.StartWith(fill) }
	}
	c, err := start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Remove(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// copied fills a server with a copy of the tests' server. With "-R" the copy is a standby of that server.
func copied(options ...string) func(c *pgtest.Server) error {
	return func(c *pgtest.Server) error {
		return c.Command("pg_basebackup", append([]string{"-D", c.Data(), "-c", "fast"}, append(server.Options(), options...)...)...)
	}
}

// fileLogin reads the password from a file.
type fileLogin string

func (f fileLogin) BeforeConnect(_ context.Context, cc *pgx.ConnConfig) error {
	text, err := os.ReadFile(string(f))
	cc.Password = string(text)
	return err
}

func TestStoreLeavesReadOnlyServer(t *testing.T) {
	schema := freshSchema(t)
	p := startProxy(t)
	s := closing(t, open(t, postgres.Config{URL: p.url(), Schema: schema}))
	tok := claimed(t, s, 1)
	mustAppend(t, s, adding(tok, "a", 0, "1"))
	p.lead(another(t, copied("-R")).Addr())
	for what, call := range map[string]func() error{
		"append": func() error { return appendOne(t.Context(), s, adding(tok, "a", 1, "2")) },
		"read":   func() error { _, err := s.Read(t.Context(), journal.Stream{Shard: account, ID: "a"}, 0, 0); return err },
	} {
		// The connections that were cut may be noticed by one call each.
		waittest.Until(t, what+" names the cause", func() bool {
			err := call()
			return errors.Is(err, journal.ErrUnavailable) && strings.Contains(err.Error(), "the server only reads")
		})
	}

	p.lead(server.Addr())
	waittest.Until(t, "a read", func() bool { return readable(s) })
	if err := appendOne(t.Context(), s, adding(tok, "a", 1, "2")); err != nil {
		t.Errorf("the name leads to the writer again: %v", err)
	}
}

func readable(s *postgres.Store) bool {
	_, err := s.Read(context.Background(), journal.Stream{Shard: account, ID: "a"}, 0, 0)
	return err == nil
}

func TestWritableHostIsChosen(t *testing.T) {
	standby := another(t, copied("-R"))
	url := fmt.Sprintf("postgres://holdfast@%s,%s/postgres?sslmode=disable", standby.Addr(), server.Addr())
	s := closing(t, open(t, postgres.Config{URL: url, Schema: freshSchema(t)}))
	mustAppend(t, s, adding(claimed(t, s, 1), "a", 0, "1"))
}

// TestReadOnlyServerIsRejected: the old server is read-only after a blue/green switch.
func TestReadOnlyServerIsRejected(t *testing.T) {
	schema := freshSchema(t)
	s := closing(t, open(t, postgres.Config{Schema: schema}))
	tok := claimed(t, s, 1)
	const readOnly = "default_transaction_read_only"
	set(t, readOnly, "on")
	t.Cleanup(func() { set(t, readOnly, "") })
	if other, err := postgres.Open(t.Context(), postgres.Config{URL: server.URL(), Schema: schema}); !errors.Is(err, journal.ErrUnavailable) {
		t.Errorf("Open: got %v %v, want ErrUnavailable", other, err)
	}

	set(t, readOnly, "")
	// A connection that turned read-only is not used again.
	if err := s.Exec(t.Context(), "SET default_transaction_read_only = on"); err != nil {
		t.Fatal(err)
	}
	if err := appendOne(t.Context(), s, adding(tok, "a", 0, "1")); !errors.Is(err, journal.ErrUnavailable) {
		t.Errorf("got %v, want ErrUnavailable", err)
	}
	if err := appendOne(t.Context(), s, adding(tok, "a", 0, "1")); err != nil {
		t.Errorf("got %v, want a new connection", err)
	}

	view := openView(t, postgres.Config{URL: server.URL(), Schema: schema, Connections: 1})
	for _, stmt := range []string{"CREATE TABLE line (text TEXT)", "SET default_transaction_read_only = on"} {
		if _, err := view.ExecContext(t.Context(), stmt); err != nil {
			t.Fatal(err)
		}
	}

	const insert = "INSERT INTO line VALUES ('x')"
	if _, err := view.ExecContext(t.Context(), insert); err == nil {
		t.Error("a view: got no error from a connection that only reads")
	}
	if _, err := view.ExecContext(t.Context(), insert); err != nil {
		t.Errorf("a view: got %v, want a new connection", err)
	}
}

func TestStoreAcceptsOnlyItsOwnHistory(t *testing.T) {
	schema := freshSchema(t)
	p := startProxy(t)
	s := closing(t, open(t, postgres.Config{URL: p.url(), Schema: schema}))
	tok := claimed(t, s, 1)
	events := uint64(0)
	add := func() error {
		err := appendOne(t.Context(), s, adding(tok, "a", events, "x"))
		if err == nil {
			events++
		}
		return err
	}
	for range 3 {
		if err := add(); err != nil {
			t.Fatal(err)
		}
	}

	whole := another(t, copied())
	p.lead(whole.Addr())
	waittest.Until(t, "a read from the copy of the disk", func() bool { return readable(s) })
	if err := add(); err != nil {
		t.Errorf("a copy of the disk has the same history: %v", err)
	}

	refused := func(what, text string) {
		t.Helper()
		waittest.Until(t, what, func() bool {
			err := add()
			if err == nil {
				t.Fatalf("%s: the append was acknowledged", what)
			}
			return errors.Is(err, postgres.ErrMoved) && errors.Is(err, journal.ErrUnavailable) && strings.Contains(err.Error(), text)
		})
	}
	p.lead(server.Addr()) // has 3 of the 4 events
	refused("a server that lost an event", "event 4 of account/a")

	dumped := another(t, nil)
	file := filepath.Join(whole.Dir, "dump")
	err := errors.Join(
		whole.Command("pg_dump", append(whole.Options(), "-n", `"`+schema+`"`, "-f", file, "postgres")...),
		whole.Command("psql", append(dumped.Options(), "-q", "-v", "ON_ERROR_STOP=1", "-f", file, "postgres")...),
	)
	if err != nil {
		t.Fatal(err)
	}

	p.lead(dumped.Addr())
	refused("a server that was filled row by row", "")
	conn, err := pgx.Connect(t.Context(), dumped.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background()) //nolint:errcheck // nothing is asked of it any more
	// With transactions that are numbered higher than the events only the rows tell.
	if _, err := conn.Exec(t.Context(), "UPDATE "+quoted(schema, "events")+" SET xid = '4'"); err != nil {
		t.Fatal(err)
	}

	refused("the same, with lower numbers", "row by row")

	p.lead(whole.Addr())
	waittest.Until(t, "a read from its own history", func() bool { return readable(s) })
	if err := add(); err != nil {
		t.Errorf("back on the right server: %v", err)
	}
}

// admit adds lines before those of pg_hba.conf for the test.
func admit(t *testing.T, lines ...string) {
	t.Helper()
	hba := filepath.Join(server.Data(), "pg_hba.conf")
	plain, err := os.ReadFile(hba)
	if err != nil {
		t.Fatal(err)
	}

	load := func(text string) {
		write(t, hba, text)
		execSQL(t, "SELECT pg_reload_conf()")
	}
	loaded := func() (at time.Time) { // as a new connection has it from the server
		if err := session(t).QueryRow(t.Context(), "SELECT pg_conf_load_time()").Scan(&at); err != nil {
			t.Fatal(err)
		}
		return at
	}
	before := loaded()
	load(strings.Join(lines, "\n") + "\n" + string(plain))
	t.Cleanup(func() { load(string(plain)) })
	var wrong string
	err = session(t).QueryRow(t.Context(), "SELECT coalesce(string_agg(error, ', '), '') FROM pg_hba_file_rules").Scan(&wrong)
	if err != nil || wrong != "" { // the server goes on with the old lines
		t.Fatalf("pg_hba.conf: %s %v", wrong, err)
	}
	waittest.Until(t, "the server has read pg_hba.conf", func() bool { return loaded().After(before) })
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestPasswordIsReadAgain(t *testing.T) {
	schema := freshSchema(t)
	execSQL(t, "CREATE ROLE rotated LOGIN SUPERUSER PASSWORD 'old'")
	t.Cleanup(func() { execSQL(t, "DROP OWNED BY rotated", "DROP ROLE rotated") })
	admit(t, "host all rotated 127.0.0.1/32 scram-sha-256")
	secret := filepath.Join(t.TempDir(), "password")
	passfile := filepath.Join(t.TempDir(), "pgpass")
	url := fmt.Sprintf("postgres://rotated@%s/postgres?sslmode=disable", server.Addr())
	current := "old"
	for _, c := range []struct {
		name, variable, path, form string
		cfg                        postgres.Config
	}{
		{"a secret's file", "PGPASSWORD_FILE", secret, "%s\n", postgres.Config{}},
		{"a password file", "PGPASSFILE", passfile, "*:*:*:*:%s\n", postgres.Config{}},
		{"Login", "", secret, "%s", postgres.Config{Login: fileLogin(secret)}},
	} {
		t.Run(c.name, func(t *testing.T) {
			write(t, c.path, fmt.Sprintf(c.form, current))
			if c.variable != "" {
				t.Setenv(c.variable, c.path)
			}
			c.cfg.URL, c.cfg.Schema = url, schema
			s := closing(t, open(t, c.cfg))
			view := openView(t, c.cfg)
			current += "+"
			execSQL(t, "ALTER ROLE rotated PASSWORD '"+current+"'",
				"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'rotated'")
			waittest.Until(t, "the refusal with its remedy", func() bool {
				_, err := s.Read(t.Context(), journal.Stream{Shard: account, ID: "a"}, 0, 0)
				return errors.Is(err, journal.ErrRefused) && strings.Contains(err.Error(), "correct the user and password")
			})
			write(t, c.path, fmt.Sprintf(c.form, current))
			if _, err := s.Read(t.Context(), journal.Stream{Shard: account, ID: "a"}, 0, 0); err != nil {
				t.Errorf("with the new password: %v", err)
			}
			if err := view.PingContext(t.Context()); err != nil {
				t.Errorf("a view with the new password: %v", err)
			}

			write(t, c.path, fmt.Sprintf(c.form, "wrong"))
			if err := openView(t, c.cfg).PingContext(t.Context()); err == nil || !strings.Contains(err.Error(), "correct the user and password") {
				t.Errorf("a view with a wrong password: got %v, want the remedy", err)
			}
		})
	}
}

func TestMissingPrivilegeRejectsUntilGranted(t *testing.T) {
	schema := freshSchema(t)
	execSQL(t, "CREATE ROLE lesser LOGIN")
	t.Cleanup(func() { execSQL(t, "DROP OWNED BY lesser", "DROP ROLE lesser") })
	cfg := postgres.Config{URL: strings.Replace(server.URL(), "user=holdfast", "user=lesser", 1), Schema: schema}
	if _, err := postgres.Open(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "Migrate") {
		t.Fatalf("without the right to create tables: got %v, want the remedy", err)
	}

	for range 2 { // the second time there is nothing to do
		if err := postgres.Migrate(t.Context(), postgres.Config{URL: server.URL(), Schema: schema}); err != nil {
			t.Fatal(err)
		}
	}

	in := pgx.Identifier{schema}.Sanitize()
	grant := "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA " + in + " TO lesser"
	execSQL(t, "GRANT USAGE ON SCHEMA "+in+" TO lesser", grant)
	s := closing(t, open(t, cfg))
	tok := claimed(t, s, 1)
	execSQL(t, "REVOKE UPDATE, INSERT ON ALL TABLES IN SCHEMA "+in+" FROM lesser")
	for what, err := range map[string]error{
		"append": appendOne(t.Context(), s, adding(tok, "a", 0, "1")),
		"swap": func() error {
			_, _, err := s.SwapClaim(t.Context(), "bank", 1<<62, journal.Claim{}) // as a node asks whether it may write
			return err
		}(),
	} {
		if !errors.Is(err, journal.ErrRefused) || !errors.Is(err, journal.ErrUnavailable) || !strings.Contains(err.Error(), "grant the user") {
			t.Errorf("%s: got %v, want ErrRefused with the remedy", what, err)
		}
	}

	execSQL(t, grant)
	if err := appendOne(t.Context(), s, adding(tok, "a", 0, "1")); err != nil {
		t.Errorf("with the privilege: %v", err)
	}
}

// TestAcknowledgmentWaitsForStandby: the server shows a commit as soon as its client has stopped
// waiting for the standby.
func TestAcknowledgmentWaitsForStandby(t *testing.T) {
	s := closing(t, open(t, postgres.Config{Schema: freshSchema(t), Timeout: 300 * time.Millisecond}))
	tok := claimed(t, s, 1)
	st := journal.Stream{Shard: account, ID: "a"}
	a := adding(tok, "a", 0, "1")
	a.Command = &journal.Command{ID: "c1", Reply: []byte("done")}
	set := func(stmt, want string) {
		t.Helper()
		execSQL(t, stmt, "SELECT pg_reload_conf()")
		waittest.Until(t, stmt, func() bool {
			got, err := s.Settings(t.Context(), "synchronous_standby_names")
			return err == nil && got[0] == want
		})
		execSQL(t, "CHECKPOINT") // by the process that tells the others whether there are standbys to wait for
	}
	set("ALTER SYSTEM SET synchronous_standby_names = 'gone'", "gone")
	back := func() { set("ALTER SYSTEM RESET synchronous_standby_names", "") }
	defer back()

	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := appendOne(ctx, s, a); !errors.Is(err, journal.ErrUnknown) {
		t.Fatalf("the first time: got %v, want ErrUnknown", err)
	}

	for range 2 {
		err := appendOne(t.Context(), s, a)
		if _, done := errors.AsType[*journal.DuplicateError](err); done || !errors.Is(err, journal.ErrUnavailable) {
			t.Errorf("the repeat: got %v, want ErrUnavailable", err)
		}
		var readers sync.WaitGroup
		for range 8 { // also while another waits for the standby
			readers.Go(func() {
				if _, done, err := s.Command(t.Context(), st, "c1"); done || !errors.Is(err, journal.ErrUnavailable) {
					t.Errorf("its record: got %v %v, want ErrUnavailable", done, err)
				}
			})
		}
		readers.Wait()
	}

	back()
	if _, done := errors.AsType[*journal.DuplicateError](appendOne(t.Context(), s, a)); !done {
		t.Error("with the standby back the repeat is not known")
	}
	if _, done, err := s.Command(t.Context(), st, "c1"); !done || err != nil {
		t.Errorf("its record: got %v %v, want it", done, err)
	}
}
