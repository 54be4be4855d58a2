//go:build postgres

package postgres_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// psql accepts these parameters, but the driver sends them to the server. A node must not wait as in an outage.
func TestRejectedParameterFailsStart(t *testing.T) {
	for _, url := range []string{urlOf(server), pool(t, "session")} {
		for _, parameter := range []string{
			"keepalives=1", "keepalives_idle=30", "keepalives_interval=5", "keepalives_count=3", "gssencmode=disable",
			"hostaddr=127.0.0.1", "fallback_application_name=bank", "sslcompression=0", "sslcrl=none", "requirepeer=postgres",
			"ssl_min_protocol_version=TLSv1.2", "ssl_max_protocol_version=TLSv1.3", "statement_timeout=soon",
		} {
			attempts := 0
			_, err := holdfast.Start(t.Context(), holdfast.Config{
				Cluster: "bank", Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
				OpenJournal: func(ctx context.Context) (journal.Journal, error) {
					attempts++
					return postgres.Open(ctx, postgres.Config{URL: url + "&" + parameter})
				},
			})

			name, _, _ := strings.Cut(parameter, "=")
			if err == nil || attempts != 1 || errors.Is(err, journal.ErrUnavailable) || !strings.Contains(err.Error(), name) {
				t.Fatalf("%s: got %v after %d attempts, want one attempt, and the parameter's name", parameter, err, attempts)
			}
		}
	}

	captureLog(t, urlOf(server)+"&tcp_user_timeout=5000&lock_timeout=5s") // the server knows these
}

// A node waits for a role or a tablespace, because a migration may create it after the node has started.
func TestParameterWithMissingObject(t *testing.T) {
	for parameter, waits := range map[string]bool{
		"role=late": true, "default_tablespace=late": true, "client_encoding=auto": false, "timezone=Nowhere": false,
	} {
		_, err := postgres.Open(t.Context(), postgres.Config{URL: urlOf(server) + "&" + parameter})
		if err == nil || errors.Is(err, journal.ErrUnavailable) != waits {
			t.Errorf("%s: got %v, want an error for which ErrUnavailable is %v", parameter, err, waits)
		}
	}

	execSQL(t, "CREATE ROLE late SUPERUSER")
	t.Cleanup(func() { execSQL(t, "DROP OWNED BY late CASCADE", "DROP ROLE late") })
	captureLog(t, urlOf(server)+"&role=late")
}
