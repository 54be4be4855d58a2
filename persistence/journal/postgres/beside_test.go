//go:build postgres

package postgres_test

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// stuck makes an append wait for a lock in the server until free is called, which returns the result of the
// append.
func stuck(t *testing.T, s *postgres.Store, schema string) (free func() error) {
	t.Helper()
	tok := claimed(t, s, 1)
	tx, err := session(t).Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tx.Exec(t.Context(), "SELECT FROM "+pgx.Identifier{schema}.Sanitize()+".fence FOR UPDATE"); err != nil {
		t.Fatal(err)
	}

	ended := make(chan error, 1)
	go func() { ended <- appendOne(t.Context(), s, adding(tok, "slow", 0, "1")) }()
	watch := session(t)
	waittest.Until(t, "the append waits for the lock", func() bool {
		var n int
		err := watch.QueryRow(t.Context(), "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'holdfast' AND wait_event_type = 'Lock'").Scan(&n)
		return err == nil && n > 0
	})
	return func() error {
		if err := tx.Rollback(t.Context()); err != nil {
			t.Error(err)
		}
		return <-ended
	}
}

// other claims another shard and returns an append to it.
func other(t *testing.T, s *postgres.Store) journal.Append {
	t.Helper()
	sh := journal.Shard{Type: account.Type, Index: account.Index + 1}
	tok, err := s.Claim(t.Context(), sh, 1, 1, "n")
	if err != nil {
		t.Fatal(err)
	}
	a := adding(tok, "quick", 0, "1")
	a.Stream.Shard = sh
	return a
}

func TestSlowAppendDelaysNoOtherShard(t *testing.T) {
	schema := freshSchema(t)
	s := closing(t, open(t, postgres.Config{Schema: schema}))
	free := stuck(t, s, schema)
	mustAppend(t, s, other(t, s))
	if err := free(); err != nil {
		t.Error(err)
	}
}

func TestAppendsWaitWhereTheServerAllowsOneConnection(t *testing.T) {
	schema := freshSchema(t)
	execSQL(t, "CREATE ROLE few LOGIN CONNECTION LIMIT 2") // one of them reads
	t.Cleanup(func() { execSQL(t, "DROP OWNED BY few", "DROP ROLE few") })
	if err := postgres.Migrate(t.Context(), postgres.Config{URL: server.URL(), Schema: schema}); err != nil {
		t.Fatal(err)
	}

	in := pgx.Identifier{schema}.Sanitize()
	execSQL(t, "GRANT USAGE ON SCHEMA "+in+" TO few", "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA "+in+" TO few")
	s := closing(t, open(t, postgres.Config{URL: strings.Replace(server.URL(), "user=holdfast", "user=few", 1), Schema: schema, Connections: 1}))
	quick := other(t, s)
	free := stuck(t, s, schema)
	ended := make(chan error, 1)
	go func() { ended <- appendOne(t.Context(), s, quick) }()
	waittest.Until(t, "a connection is refused", s.Alone)
	if err := free(); err != nil {
		t.Errorf("the slow append: %v", err)
	}
	if err := <-ended; err != nil {
		t.Errorf("the one beside it: %v", err)
	}
}
