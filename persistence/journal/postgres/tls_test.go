//go:build postgres

package postgres_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/journaltest"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// startWithCertificates starts a server that requires a client certificate for TCP connections. It returns the URL for
// that login, and a function that replaces the certificate with one for the given user.
func startWithCertificates(t *testing.T) (db *pgtest.Server, url string, issue func(user string)) {
	t.Helper()
	db, authority := another(t, nil), certtest.New(t, "holdfast test")
	installCertificate(t, db, authority)
	write(t, filepath.Join(db.Data(), "pg_hba.conf"), "local all,replication all trust\nhostssl all all all cert\n")
	execOn(t, connect(t, db.URL()), "ALTER SYSTEM SET ssl = on", "ALTER SYSTEM SET ssl_ca_file = 'ca.pem'")
	succeed(t, db.Stop("fast"), db.Start())

	client := filepath.Join(t.TempDir(), "client")
	issue = func(user string) {
		cert, key := authority.Issue(t, user)
		certtest.Write(t, client+".crt", cert)
		certtest.Write(t, client+".key", key)
	}
	issue("holdfast")

	url = fmt.Sprintf("postgres://holdfast@%s/postgres?sslmode=verify-full&sslrootcert=%s/ca.pem&sslcert=%s.crt&sslkey=%[3]s.key", db.Addr(), db.Data(), client)
	return db, url, issue
}

func TestContractWithClientCertificate(t *testing.T) {
	_, url, _ := startWithCertificates(t)
	journaltest.RunComplete(t, func(t *testing.T) journaltest.Open {
		schema := freshSchema(t)
		return func(t *testing.T) journal.Journal { return open(t, postgres.Config{URL: url, Schema: schema}) }
	})
}

func TestClientCertificate(t *testing.T) {
	db, url, issue := startWithCertificates(t)
	succeed(t, postgres.Migrate(t.Context(), postgres.Config{URL: url}))

	without, _, _ := strings.Cut(url, "&sslcert")
	if _, err := postgres.Open(t.Context(), postgres.Config{URL: without}); !strings.Contains(fmt.Sprint(err), "set sslcert and sslkey") {
		t.Errorf("without a certificate: got %v, want the remedy", err)
	}

	// Each connection reads the files again.
	issue("stranger")
	view := openView(t, postgres.Config{URL: url})
	if err := view.PingContext(t.Context()); !strings.Contains(fmt.Sprint(err), "set sslcert and sslkey") {
		t.Errorf("with another user's certificate: got %v, want the remedy", err)
	}

	issue("holdfast")
	succeed(t, view.PingContext(t.Context()))

	// The check of the URL's other hosts needs the certificate too.
	rival := standbyOf(t, db)
	succeed(t, promote(rival))
	both := strings.Replace(url, db.Addr(), db.Addr()+","+rival.Addr(), 1)
	if _, err := postgres.Open(t.Context(), postgres.Config{URL: both}); !errors.Is(err, mark.ErrTwoPrimaries) {
		t.Errorf("got %v, want ErrTwoPrimaries", err)
	}
}

func TestPlaintextIsLoggedOnce(t *testing.T) {
	wantWarnings := func(url string, want int) {
		t.Helper()
		if log := captureLog(t, url); strings.Count(log, "not encrypted") != want {
			t.Errorf("%s: got log %q, want %d warnings", url, log, want)
		}
	}

	preferTLS := "postgres://holdfast@" + server.Addr() + "/postgres"
	wantWarnings(preferTLS, 1)
	wantWarnings(urlOf(server), 1)
	wantWarnings(server.URL(), 0)

	encrypt(t)
	wantWarnings(preferTLS, 0)
}
