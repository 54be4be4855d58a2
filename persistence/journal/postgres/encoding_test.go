//go:build postgres

package postgres_test

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// databaseWith creates a database with an encoding, and returns its URL.
func databaseWith(t *testing.T, encoding string) string {
	t.Helper()
	name := fmt.Sprint("bank", bankKeys.Add(1))
	execSQL(t, "CREATE DATABASE "+name+" ENCODING '"+encoding+"' LOCALE 'C' TEMPLATE template0")
	t.Cleanup(func() { execSQL(t, "DROP DATABASE "+name+" WITH (FORCE)") })
	return strings.Replace(urlOf(server), "/postgres?", "/"+name+"?", 1)
}

// journalWith returns the URL of a database in which an earlier release could have created a journal.
func journalWith(t *testing.T, encoding string) string {
	t.Helper()
	url := databaseWith(t, "UTF8")
	succeed(t, open(t, postgres.Config{URL: url}).Close())
	name, _, _ := strings.Cut(url[strings.LastIndex(url, "/")+1:], "?")
	execSQL(t, "UPDATE pg_database SET encoding = pg_char_to_encoding('"+encoding+"') WHERE datname = '"+name+"'")
	return url
}

func TestNewJournalNeedsUTF8(t *testing.T) {
	_, err := postgres.Open(t.Context(), postgres.Config{URL: databaseWith(t, "LATIN1")})
	if err == nil || !strings.Contains(err.Error(), "UTF8; got LATIN1") {
		t.Errorf("got %v, want an error about the encoding", err)
	}
}

func TestWarningAboutEncoding(t *testing.T) {
	for _, c := range []struct {
		encoding, parameter string
		want                bool
	}{
		{"UTF8", "", false},
		{"SQL_ASCII", "", false},
		{"LATIN1", "", true},
		{"WIN1252", "", true},
		{"LATIN1", "&client_encoding=UTF8", false},
		{"UTF8", "&client_encoding=LATIN1", true},
	} {
		var log strings.Builder
		cfg := postgres.Config{URL: journalWith(t, c.encoding) + c.parameter, Logger: slog.New(slog.NewTextHandler(&log, nil))}
		succeed(t, open(t, cfg).Close())
		if got := strings.Contains(log.String(), "journal move"); got != c.want {
			t.Errorf("%s%s: got the log %q, want a warning = %t", c.encoding, c.parameter, &log, c.want)
		}
	}
}

// This is the remedy in the warning.
func TestMoveConvertsEncoding(t *testing.T) {
	from := closing(t, open(t, postgres.Config{URL: journalWith(t, "LATIN1")}))
	to := closing(t, open(t, postgres.Config{URL: databaseWith(t, "UTF8")}))
	token, ids := claimed(t, from, 1), []string{"zoë", "東京"}
	for _, id := range ids {
		mustAppend(t, from, adding(token, id, 0, "1"))
	}

	_, err := archive.Move(t.Context(), from, to, archive.MoveOptions{})
	succeed(t, err)
	for _, id := range ids {
		if got := textsOf(t, to, id); !slices.Equal(got, []string{"1"}) {
			t.Errorf("%s: got %q, want its event", id, got)
		}
	}
}
