//go:build postgres

package postgres_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// endless is a Timeout that never expires in a test.
const endless = 10 * patience

// TestDroppedConnectionsCostOnePing: waiting for the timeout of each connection would take
// too long.
func TestDroppedConnectionsCostOnePing(t *testing.T) {
	p := startProxy(t)
	s := closing(t, open(t, postgres.Config{URL: p.url(), Schema: freshSchema(t), Timeout: endless}))
	tok := claimed(t, s, 1)
	<-p.pruned // a connection that the pruner has just used would get no ping
	for seq := range uint64(3) {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		useAll(ctx, t, s)
		if err := appendOne(ctx, s, adding(tok, "a", seq, "x")); err != nil {
			t.Fatalf("append %d: %v", seq, err)
		}
		p.forget()
		used := time.Now()
		waittest.Until(t, "connections that are idle", func() bool { return time.Since(used) > postgres.IdleTrust })
	}
}

// useAll uses all reading connections at the same time.
func useAll(ctx context.Context, t *testing.T, s *postgres.Store) {
	t.Helper()
	errs := make(chan error)
	for n := range postgres.DefaultConnections {
		go func() {
			_, err := s.Claim(ctx, journal.Shard{Type: "other", Index: n}, 1, 1, "n")
			errs <- err
		}()
	}
	for range postgres.DefaultConnections {
		if err := <-errs; err != nil {
			t.Errorf("claim: %v", err)
		}
	}
}

// TestStatementWithLostResponseFailsEarly, but not a statement that waits in the server.
func TestStatementWithLostResponseFailsEarly(t *testing.T) {
	schema := freshSchema(t)
	p := startProxy(t)
	s := closing(t, open(t, postgres.Config{URL: p.url(), Schema: schema, Timeout: endless, Connections: 1}))
	tok := claimed(t, s, 1)
	<-p.pruned
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()

	p.arm(cutSilence)
	if _, err := s.Claim(ctx, journal.Shard{Type: "other"}, 1, 1, "n"); !errors.Is(err, journal.ErrUnknown) || !strings.Contains(err.Error(), "firewall") {
		t.Errorf("got %v, want ErrUnknown and where to look", err)
	}
	p.arm(cutNothing)

	release := hold(t, schema, "a")
	began := time.Now()
	appended := make(chan error, 1)
	go func() { appended <- appendOne(ctx, s, adding(tok, "a", 0, "1")) }()
	waittest.Until(t, "the server was asked", func() bool { return time.Since(began) > postgres.AnswerMargin+time.Second })
	release(false)
	if err := <-appended; err != nil {
		t.Errorf("an append that waited for a lock: %v", err)
	}
}

// TestViewRecoversFromSilentConnection in the middle of a transaction, which the
// server would keep open, and the slice locked with it; or while it is idle.
func TestViewRecoversFromSilentConnection(t *testing.T) {
	for _, c := range []struct {
		name    string
		open    func(tb testing.TB, cfg postgres.Config) *sql.DB
		timeout time.Duration
		idle    bool
	}{
		{"in a transaction", openView, endless, false},
		{"in a transaction of another driver", openByDriver, 500 * time.Millisecond, false},
		{"idle", openView, endless, true},
		{"idle, of another driver", openByDriver, endless, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			schema := freshSchema(t)
			execSQL(t, "CREATE SCHEMA "+pgx.Identifier{schema}.Sanitize())
			p := startProxy(t)
			f := follow(t, schema, c.open(t, postgres.Config{URL: p.url(), Schema: schema}), c.timeout, func() {
				if !c.idle {
					p.forget()
				}
			})
			f.add(t)
			used := time.Now()
			if c.idle {
				waittest.Until(t, "connections that are idle", func() bool { return time.Since(used) > 2*time.Second })
				p.forget()
			}
			f.add(t)
		})
	}
}

// follower is a view with a line for each event.
type follower struct {
	store  *postgres.Store
	typ    *persistence.Type[int, credited]
	token  journal.Token
	table  string
	events int
}

// follow starts a projection until the end of the test; first is called once for each event,
// in its transaction.
func follow(t *testing.T, schema string, db *sql.DB, timeout time.Duration, first func()) *follower {
	t.Helper()
	f := &follower{
		store: closing(t, open(t, postgres.Config{Schema: freshSchema(t)})), table: quoted(schema, "line"),
		typ: persistence.NewType("account", func(sum int, e credited) int { return sum + e.Amount }),
	}
	f.token = claimed(t, f.store, 1)
	var seen uint64
	bound, err := projection.New(projection.Config[credited, *sql.Tx]{
		Name: "lines", Source: f.typ, View: projection.PostgreSQL(db), Schema: []string{"CREATE TABLE " + f.table + " (entity TEXT, seq BIGINT)"},
		Timeout: timeout, PollTo: 20 * time.Millisecond, RetryFrom: time.Millisecond, RetryTo: 20 * time.Millisecond,
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[credited]) error {
			if e.Seq > seen {
				seen = e.Seq
				first()
			}
			_, err := tx.ExecContext(ctx, "INSERT INTO "+f.table+" VALUES ($1, $2)", e.Entity, int64(e.Seq))
			return err
		},
	}).Bind(f.store, persistence.BindOptions{})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		ended <- bound.Run(ctx, daemon.Process{Count: 1, Generation: 1, Epoch: 1, Node: "n"})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return f
}

// add appends an event and waits until the view has each once.
func (f *follower) add(t *testing.T) {
	t.Helper()
	events, err := f.typ.EncodeEvents(credited{1})
	if err != nil {
		t.Fatal(err)
	}

	a := adding(f.token, "a", uint64(f.events))
	a.Events = events
	mustAppend(t, f.store, a)
	f.events++
	watch := session(t)
	waittest.Until(t, "the event in the view", func() bool {
		var lines, different int
		err := watch.QueryRow(t.Context(), "SELECT count(*), count(DISTINCT seq) FROM "+f.table).Scan(&lines, &different)
		if err == nil && lines != different {
			t.Fatalf("the view has %d lines of %d events", lines, different)
		}
		return err == nil && lines == f.events
	})
}

// openByDriver opens a view as any program may.
func openByDriver(tb testing.TB, cfg postgres.Config) *sql.DB {
	tb.Helper()
	config, err := pgx.ParseConfig(cfg.URL)
	if err != nil {
		tb.Fatal(err)
	}
	config.RuntimeParams["search_path"] = pgx.Identifier{cfg.Schema}.Sanitize()
	db := stdlib.OpenDB(*config)
	tb.Cleanup(func() { _ = db.Close() }) // fails for connections that a firewall has dropped
	return db
}

func openView(tb testing.TB, cfg postgres.Config) *sql.DB {
	tb.Helper()
	db, err := postgres.OpenView(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := db.Close(); err != nil {
			tb.Error(err)
		}
	})
	return db
}

// TestTailPassesTransactionsWithoutEvents, wherever they are left open.
func TestTailPassesTransactionsWithoutEvents(t *testing.T) {
	schema := freshSchema(t)
	s := closing(t, open(t, postgres.Config{Schema: schema}))
	tok := claimed(t, s, 1)
	execSQL(t, "CREATE DATABASE wiki", "CREATE TABLE page (text TEXT)")
	t.Cleanup(func() { execSQL(t, "DROP TABLE page", "DROP DATABASE wiki WITH (FORCE)") })
	wiki := strings.Replace(server.URL(), "database=postgres", "database=wiki", 1)
	seq := uint64(0)
	next := journal.Offset("")
	slice := journal.SliceOf("account", "a")
	for _, c := range []struct {
		name, url string
		leave     []string
		after     string
		waits     bool
	}{
		{"in another database", wiki, []string{"BEGIN", "CREATE TABLE page (text TEXT)"}, "ROLLBACK", false},
		{"in the same database", server.URL(), []string{"BEGIN", "INSERT INTO page VALUES ('draft')"}, "ROLLBACK", false},
		{"which has read events", server.URL(), []string{"BEGIN", "INSERT INTO page SELECT pid FROM " + quoted(schema, "events")}, "ROLLBACK", false},
		{"prepared", server.URL(), []string{"BEGIN", "INSERT INTO page VALUES ('draft')", "PREPARE TRANSACTION 'page'"}, "ROLLBACK PREPARED 'page'", false},
		{"which writes events", server.URL(), []string{"BEGIN", "DELETE FROM " + quoted(schema, "events") + " WHERE type = 'none'", "SELECT pg_current_xact_id()"}, "ROLLBACK", true},
	} {
		conn := connect(t, c.url)
		for _, stmt := range c.leave {
			if _, err := conn.Exec(t.Context(), stmt); err != nil {
				t.Fatalf("%s: %s: %v", c.name, stmt, err)
			}
		}

		mustAppend(t, s, adding(tok, "a", seq, "x"))
		seq++
		backlog, err := s.Backlog(t.Context(), slice, next, 0)
		if len(backlog.Events) != 1 || err != nil {
			t.Errorf("a transaction %s: the backlog has %d events %v, want 1", c.name, len(backlog.Events), err)
		}

		tail := func() bool {
			page, err := s.Tail(t.Context(), slice, next, 0)
			if err != nil {
				t.Fatal(err)
			}
			return len(page.Events) == 1
		}
		if c.waits {
			began := time.Now()
			waittest.Until(t, "the event is overdue", func() bool { return tail() || time.Since(began) > 2*time.Second })
			if tail() {
				t.Errorf("a transaction %s: got the event, which another may still come before", c.name)
			}
		} else {
			waittest.Until(t, "the event that is behind a transaction "+c.name, tail)
		}

		next = backlog.Next
		if _, err := conn.Exec(t.Context(), c.after); err != nil {
			t.Fatal(err)
		}
	}
}
