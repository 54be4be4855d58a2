//go:build postgres

package postgres_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestMissingTimelineIsLoggedOnce(t *testing.T) {
	db := another(t, nil)
	_, err := connect(t, db.URL()).Exec(t.Context(), "ALTER FUNCTION pg_catalog.pg_current_wal_lsn RENAME TO hidden_lsn")
	succeed(t, err)
	var log strings.Builder
	s := open(t, postgres.Config{URL: db.URL(), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	mustAppend(t, s, adding(claimed(t, s, 1), "a", 0, "1")) // each pool has its own connection
	succeed(t, s.Close())
	serverLog, err := os.ReadFile(filepath.Join(db.Dir, "log"))
	succeed(t, err)
	if warnings, errs := strings.Count(log.String(), "former primary"), strings.Count(string(serverLog), "ERROR:"); warnings != 1 || errs != 1 {
		t.Errorf("got %d warnings and %d errors on the server, want one of each", warnings, errs)
	}
}

func TestRejectedPasswordIsReported(t *testing.T) {
	execSQL(t, "CREATE ROLE rotated LOGIN SUPERUSER PASSWORD 'first '")
	t.Cleanup(func() { execSQL(t, "DROP OWNED BY rotated CASCADE", "DROP ROLE rotated") })
	admit(t, "host all rotated 127.0.0.1/32 scram-sha-256")
	cfg := postgres.Config{URL: strings.Replace(urlOf(server), "holdfast@", "rotated:first%20@", 1), Schema: "rotated"}
	accounts := persistence.NewState[int]("account")
	accounts.Shards = 1
	add := persistence.Update(accounts, "add", func(s, n int) (int, error) { return s + n, nil }, func(s int) int { return s })
	cfg.IdleTimeout = 6 * time.Second // only the connection of the health check stays open
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "bank", Entities: []sharding.Entity{accounts}, Journal: closing(t, open(t, cfg)), Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
		DrainIdle: time.Millisecond, Timing: patienttest.Timing(), Logger: slog.New(slog.DiscardHandler),
	})
	succeed(t, err)
	t.Cleanup(func() { _ = node.Shutdown(context.Background()) })
	_, err = add.Ask(t.Context(), node, "loaded", 1)
	succeed(t, err)
	execSQL(t, "ALTER ROLE rotated PASSWORD 'first'")
	if _, err := postgres.Open(t.Context(), cfg); !strings.Contains(fmt.Sprint(err), "ends with spaces") {
		t.Errorf("got %v, want a hint about the spaces", err)
	}

	admin := connect(t, server.URL())
	waittest.Until(t, "idle connections to close", func() bool {
		var n int
		succeed(t, admin.QueryRow(t.Context(), "SELECT count(*) FROM pg_stat_activity WHERE usename = 'rotated'").Scan(&n))
		return n <= 1
	})
	waittest.Until(t, "a problem about the password", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, _ = add.Ask(ctx, node, "unloaded", 1)
		return strings.Contains(fmt.Sprint(node.Problems(t.Context()).Problems), "password authentication failed")
	})
}
