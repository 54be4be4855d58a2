//go:build postgres

package api_test

import (
	"crypto/rand"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// Run it with 'go run ./internal/dev/testutil/provide postgresql'.
func TestKeyRuleOnPostgreSQL(t *testing.T) {
	address := url.URL{
		Scheme: "postgres", User: url.UserPassword(os.Getenv("PGUSER"), os.Getenv("PGPASSWORD")),
		Host: os.Getenv("PGHOST") + ":" + os.Getenv("PGPORT"), Path: os.Getenv("PGDATABASE"), RawQuery: "sslmode=disable",
	}
	store, err := postgres.Open(t.Context(), postgres.Config{URL: address.String(), Schema: "keys_" + strings.ToLower(rand.Text())})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	checkKeyRule(t, store)
}
