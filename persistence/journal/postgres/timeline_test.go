//go:build postgres

package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/problems"
)

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// standbyOf starts an asynchronous standby of a server.
func standbyOf(t *testing.T, primary *pgtest.Server) *pgtest.Server {
	t.Helper()
	return another(t, func(c *pgtest.Server) error {
		return c.Command("pg_basebackup", append([]string{"-D", c.Data(), "-c", "fast", "-N", "-R"}, primary.Options()...)...)
	})
}

func promote(c *pgtest.Server) error {
	return c.Command("pg_ctl", "-D", c.Data(), "-w", "-t", "500", "promote")
}

// awaitReplay waits until a standby has everything that its primary has written so far.
func awaitReplay(t *testing.T, primary, standby *pgtest.Server) {
	t.Helper()
	var position string
	succeed(t, connect(t, primary.URL()).QueryRow(t.Context(), "SELECT pg_current_wal_lsn()::text").Scan(&position))
	conn := connect(t, standby.URL())
	waittest.Until(t, "the standby to catch up", func() (done bool) {
		succeed(t, conn.QueryRow(t.Context(), "SELECT pg_last_wal_replay_lsn() >= $1::text::pg_lsn", position).Scan(&done))
		return done
	})
}

// switchOver promotes a standby without a loss. A primary that stops waits only for standbys that are already
// connected, which a new one may not be.
func switchOver(t *testing.T, primary, standby *pgtest.Server) {
	t.Helper()
	awaitReplay(t, primary, standby)
	succeed(t, primary.Stop("fast"), promote(standby))
}

// urlOf returns a URL that lists servers.
func urlOf(servers ...*pgtest.Server) string {
	var hosts []string
	for _, c := range servers {
		hosts = append(hosts, c.Addr())
	}
	return fmt.Sprintf("postgres://holdfast@%s/postgres?sslmode=disable", strings.Join(hosts, ","))
}

// asNode opens a store like a starting node.
func asNode(t *testing.T, url string) *postgres.Store {
	t.Helper()
	s := closing(t, open(t, postgres.Config{URL: url}))
	succeed(t, s.CheckPromotion(t.Context(), 0))
	return s
}

// setVoters stores the claim of a cluster that is running, or has stopped gracefully if there are no voters.
func setVoters(t *testing.T, s *postgres.Store, voters ...string) {
	t.Helper()
	row, err := s.ReadClaim(t.Context(), "bank")
	_, _, swapErr := s.SwapClaim(t.Context(), "bank", row.Version, journal.Claim{Generation: 1, Voters: voters})
	succeed(t, err, swapErr)
}

func lossOf(t *testing.T, s *postgres.Store) mark.Loss {
	t.Helper()
	loss, err := mark.ReadLoss(t.Context(), s)
	succeed(t, err)
	return loss
}

func TestFormerPrimaryIsRejected(t *testing.T) {
	db1 := another(t, nil)
	db2 := standbyOf(t, db1)
	both := postgres.Config{URL: urlOf(db1, db2), IdleTimeout: 40 * time.Millisecond}
	succeed(t, open(t, both).Close())
	switchOver(t, db1, db2)
	s := closing(t, open(t, both))
	succeed(t, s.CheckPromotion(t.Context(), 0))
	view, err := postgres.OpenView(both)
	succeed(t, err, view.PingContext(t.Context()))
	defer view.Close() //nolint:errcheck // its server may have stopped

	token := claimed(t, s, 1)
	mustAppend(t, s, adding(token, "a", 0, "1"))

	succeed(t, db1.Start(), db2.Stop("fast"), db2.Start()) // all connections are new
	waittest.Until(t, "a read", func() bool { return readable(s) })
	mustAppend(t, s, adding(token, "a", 1, "2"))
	waittest.Until(t, "the view to find the promoted server", func() bool {
		var port int
		return view.QueryRowContext(t.Context(), "SELECT inet_server_port()").Scan(&port) == nil && port == db2.Port
	})
	_, err = holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "bank", Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, StoreTimeout: time.Hour, Logger: slog.New(slog.DiscardHandler),
		OpenJournal: func(ctx context.Context) (journal.Journal, error) { return postgres.Open(ctx, both) },
	})
	if !errors.Is(err, mark.ErrTwoPrimaries) {
		t.Errorf("a new node: got %v, want ErrTwoPrimaries without retries", err)
	}

	both.ReadOnly = true
	if _, err := postgres.Open(t.Context(), both); !errors.Is(err, mark.ErrTwoPrimaries) {
		t.Errorf("a reader: got %v, want ErrTwoPrimaries", err)
	}
	if loss := lossOf(t, s); loss.Open() {
		t.Errorf("got %+v on the promoted server", loss)
	}
	if loss := lossOf(t, asNode(t, urlOf(db1))); !loss.Possible {
		t.Errorf("a node that reaches only the former primary: got %+v, want a possible loss", loss)
	}
}

func TestOnlyUncheckedFailoverIsPossibleLoss(t *testing.T) {
	db := another(t, nil)
	quiet := func(what string) {
		t.Helper()
		if loss := lossOf(t, asNode(t, urlOf(db))); loss.Open() {
			t.Fatalf("%s: got %+v, want no loss", what, loss)
		}
	}
	s := asNode(t, urlOf(db))
	setVoters(t, s, "a@10.0.0.1:1")
	succeed(t, db.Stop("immediate"), db.Start())
	quiet("a crash restart")

	dump, logical := db.Dir+"/dump", another(t, nil)
	succeed(t, db.Command("pg_dump", append(db.Options(), "-f", dump, "postgres")...))
	succeed(t, db.Command("psql", append(logical.Options(), "-q", "-f", dump, "postgres")...))
	db = logical
	quiet("a dump and restore")

	next := standbyOf(t, db)
	s = asNode(t, urlOf(db, next))
	switchOver(t, db, next)
	waittest.Nil(t, "the running node to continue", func() error { return s.CheckHistory(t.Context()) })
	db = next
	quiet("a switchover with a running node")

	next = standbyOf(t, db)
	setVoters(t, s)
	succeed(t, s.Close())
	switchOver(t, db, next)
	db = next
	quiet("a switchover with stopped nodes")

	s = asNode(t, urlOf(db))
	setVoters(t, s, "a@10.0.0.1:1")
	mustAppend(t, s, adding(claimed(t, s, 1), "a", 0, "1"))
	next = standbyOf(t, db)
	succeed(t, s.Close(), db.Stop("immediate"), promote(next))
	bystander := closing(t, open(t, postgres.Config{URL: urlOf(next)}))
	if loss := lossOf(t, bystander); loss.Open() {
		t.Fatalf("a tool has recorded %+v", loss)
	}

	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "shop", Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		Journal: closing(t, open(t, postgres.Config{URL: urlOf(next)})),
	})
	succeed(t, err)
	waittest.Until(t, "the report of a possible loss", func() bool {
		return slices.ContainsFunc(node.Problems(t.Context()).Problems, func(p problems.Problem) bool {
			return p.Kind == problems.CommitsLost && p.Level == problems.Risk && strings.Contains(p.What, "between")
		})
	})
	succeed(t, bystander.CheckHistory(t.Context()), node.Shutdown(t.Context()))
	_, err = mark.Acknowledge(t.Context(), bystander)
	succeed(t, err)
	db = next
	quiet("after the acknowledgment")

	// An upgrade starts again at the first timeline.
	upgraded := another(t, nil)
	succeed(t, db.Stop("fast"), upgraded.Stop("fast"))
	succeed(t, db.Command("pg_upgrade", "-b", db.Bin, "-B", db.Bin, "-d", db.Data(), "-D", upgraded.Data(), "-U", "holdfast", "--no-sync"), upgraded.Start())
	db = upgraded
	quiet("pg_upgrade")
	s = asNode(t, urlOf(db))
	mustAppend(t, s, adding(claimed(t, s, 2), "a", 1, "2"))
}

func TestServerWithoutTimelineFunctions(t *testing.T) {
	db1 := another(t, nil)
	_, err := connect(t, db1.URL()).Exec(t.Context(), "CREATE ROLE app LOGIN; GRANT CREATE ON DATABASE postgres TO app; REVOKE EXECUTE ON FUNCTION pg_control_system FROM PUBLIC")
	succeed(t, err)
	asApp := func(servers ...*pgtest.Server) *postgres.Store {
		return asNode(t, strings.Replace(urlOf(servers...), "holdfast@", "app@", 1))
	}
	setVoters(t, asApp(db1), "a@10.0.0.1:1")
	db2 := standbyOf(t, db1)
	switchOver(t, db1, db2)
	s := asApp(db1, db2)
	if loss := lossOf(t, s); loss.Open() || s.CheckHistory(t.Context()) != nil {
		t.Errorf("got %+v, want no loss and no error", loss)
	}
}

func TestReadOnlyStore(t *testing.T) {
	cfg := postgres.Config{URL: urlOf(server), Schema: freshSchema(t), ReadOnly: true}
	if _, err := postgres.Open(t.Context(), cfg); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without tables: got %v, want ErrNotExist", err)
	}
	writer := closing(t, open(t, postgres.Config{Schema: cfg.Schema}))
	token := claimed(t, writer, 1)
	mustAppend(t, writer, adding(token, "a", 0, "1"))
	for _, cfg.URL = range []string{cfg.URL, urlOf(standbyOf(t, server))} {
		s := closing(t, open(t, cfg))
		if want := cfg.URL != urlOf(server); s.Standby() != want {
			t.Errorf("Standby: got %t, want %t", s.Standby(), want)
		}
		if r, err := archive.Verify(t.Context(), s); err != nil || r.Types[account.Type].Events != 1 {
			t.Errorf("Verify: got %+v, %v, want one event", r, err)
		}
		if err := appendOne(t.Context(), s, adding(token, "a", 1, "2")); err == nil {
			t.Error("an append has succeeded")
		}
	}
}
