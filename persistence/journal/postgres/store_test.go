//go:build postgres

package postgres_test

import (
	"context"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/journaltest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

func TestPostgreSQLStoreConforms(t *testing.T) {
	journaltest.RunComplete(t, func(t *testing.T) journaltest.Open {
		schema := freshSchema(t)
		return func(t *testing.T) journal.Journal { return open(t, postgres.Config{Schema: schema}) }
	})
}

func TestPostgreSQLStoreMatchesMemoryStore(t *testing.T) {
	for seed := range uint64(10) {
		s := open(t, postgres.Config{Schema: freshSchema(t)})
		journaltest.Compare(t, s, memory.New(), seed)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAcknowledgedAppendsSurviveKill(t *testing.T) {
	journaltest.Crash(t, func(dir string) (journal.Journal, error) {
		schema := schemaOf(dir)
		if server != nil { // the parent
			t.Cleanup(func() { execSQL(t, "DROP SCHEMA "+pgx.Identifier{schema}.Sanitize()+" CASCADE") })
		}
		return postgres.Open(context.Background(), postgres.Config{URL: os.Getenv(urlEnv), Schema: schema})
	})
}
