//go:build postgres

package dynamodb

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// TestMoveWithPostgreSQL uses the server that PGHOST and PGPORT specify.
func TestMoveWithPostgreSQL(t *testing.T) {
	if os.Getenv("PGPORT") == "" {
		t.Fatal("PGPORT is not set: run this test with 'go run ./internal/dev/testutil/provide postgresql'")
	}
	server := storeKind{"postgres", func(t *testing.T) journal.Journal {
		s, err := postgres.Open(t.Context(), postgres.Config{URL: "postgres://", Schema: fmt.Sprint("move", rand.Uint64())})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close() })
		return s
	}}
	testMoves(t, [][2]storeKind{{fileKind, server}, {server, fileKind}, {tableKind, server}, {server, tableKind}, {server, server}})
}
