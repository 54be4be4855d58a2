//go:build dynamodb

package dynamodb

import (
	"net/http"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/internal/yeartest"
)

// TestTableLastsForYears opens a new connection for each request, because virtual time does not advance while an idle
// connection is open.
func TestTableLastsForYears(t *testing.T) {
	cfg := fresh(t)
	yeartest.Run(t, yeartest.Store{Open: func(t *testing.T) journal.Journal {
		cfg := cfg
		sdk := *cfg.AWS
		sdk.HTTPClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		cfg.AWS = &sdk
		s, err := Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}})
}
