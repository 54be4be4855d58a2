//go:build postgres

package postgres_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/problems"
)

// startNearWraparound starts a server that has only a few thousand transaction IDs left. An abandoned replication
// slot prevents VACUUM from freeing any.
func startNearWraparound(t *testing.T) *pgtest.Server {
	t.Helper()
	s, err := pgtest.Start("wal_level=logical")
	succeed(t, err)
	t.Cleanup(func() { succeed(t, s.Remove()) })
	execOn(t, connect(t, urlOf(s)), "SELECT pg_create_logical_replication_slot('abandoned', 'pgoutput')")
	succeed(t, s.Stop("fast"))

	// The server needs the segment of its commit log that contains the next ID.
	const nextID, segment, segmentSize = "2144480000", "07FD", 256 << 10
	path := filepath.Join(s.Data(), "pg_xact", segment)
	succeed(t, os.WriteFile(path, make([]byte, segmentSize), 0o600))
	succeed(t, os.Chmod(path, 0o666)) // the server may run as another user
	succeed(t, s.Command("pg_resetwal", "--next-transaction-id", nextID, s.Data()))
	succeed(t, s.Start())
	return s
}

// An idle node reports a server that has no transaction IDs left, although reads still succeed.
func TestNodeReportsWraparound(t *testing.T) {
	url := urlOf(startNearWraparound(t))
	node := startCounter(t, closing(t, open(t, postgres.Config{URL: url})), nil)
	node.deposit(t, 100, 100)

	conn := connect(t, url)
	waittest.Until(t, "the last transaction ID", func() bool {
		_, err := conn.Exec(t.Context(), "DO $$ BEGIN FOR i IN 1..1000 LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END $$")
		return err != nil
	})

	waittest.Until(t, "the problem", func() bool {
		return slices.ContainsFunc(node.Problems(t.Context()).Problems, func(p problems.Problem) bool {
			return p.Kind == problems.StoreRefuses && strings.Contains(p.What, "wraparound")
		})
	})
}
