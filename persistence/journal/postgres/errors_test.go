package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// sendError says by itself whether anything was sent.
type sendError struct{ nothing bool }

func (e sendError) Error() string     { return "send" }
func (e sendError) SafeToRetry() bool { return e.nothing }

func TestErrorsAreClassified(t *testing.T) {
	server := func(severity, code string) error {
		return fmt.Errorf("wrapped: %w", &pgconn.PgError{Severity: "FEHLER", SeverityUnlocalized: severity, Code: code, Message: "m"})
	}
	for _, c := range []struct {
		name  string
		err   error
		want  error
		again bool
	}{
		{"a constraint", server("ERROR", "23502"), journal.ErrUnavailable, false},
		{"somebody took the place", server("ERROR", "23505"), journal.ErrUnavailable, true},
		{"a serialization failure", server("ERROR", "40001"), journal.ErrUnavailable, true},
		{"a deadlock", server("ERROR", "40P01"), journal.ErrUnavailable, true},
		{"a statement timeout", server("ERROR", "57014"), journal.ErrUnavailable, false},
		{"a lock timeout", server("ERROR", "55P03"), journal.ErrUnavailable, false},
		{"a full disk", server("ERROR", "53100"), journal.ErrUnavailable, false},
		{"a standby", server("ERROR", "25006"), journal.ErrUnavailable, false},
		{"completion unknown", server("ERROR", "40003"), journal.ErrUnknown, false},
		{"resolution unknown", server("ERROR", "08007"), journal.ErrUnknown, false},
		{"told to end, perhaps after the commit", server("FATAL", "57P01"), journal.ErrUnknown, false},
		{"another process crashed", server("FATAL", "57P02"), journal.ErrUnknown, false},
		{"an old server's severity", &pgconn.PgError{Severity: "ERROR", Code: "23505"}, journal.ErrUnavailable, true},
		{"no connection", &pgconn.ConnectError{Config: &pgconn.Config{}}, journal.ErrUnavailable, false},
		{"not sent", sendError{nothing: true}, journal.ErrUnavailable, false},
		{"half sent", sendError{}, journal.ErrUnknown, false},
		{"the connection was lost", io.ErrUnexpectedEOF, journal.ErrUnknown, false},
		{"no answer in time", context.DeadlineExceeded, journal.ErrUnknown, false},
	} {
		got := writeError("append", c.err)
		if !errors.Is(got, c.want) || !errors.Is(got, c.err) {
			t.Errorf("%s: got %v, want %v because of %v", c.name, got, c.want, c.err)
		}
		if errors.Is(got, journal.ErrUnavailable) && errors.Is(got, journal.ErrUnknown) {
			t.Errorf("%s: got both: %v", c.name, got)
		}
		if isRetryable(c.err) != c.again {
			t.Errorf("%s: got again %v, want %v", c.name, !c.again, c.again)
		}
	}
}

func TestTemporaryErrorIncludesAdvice(t *testing.T) {
	for hint, err := range map[string]error{
		"room on the server's disk":   &pgconn.PgError{Severity: "ERROR", Code: "53100"},
		"lower Connections":           &pgconn.PgError{Severity: "FATAL", Code: "53300"},
		"pg_stat_activity":            &pgconn.PgError{Severity: "ERROR", Code: "57014"},
		"pooler has free connections": errors.Join(&pgconn.ConnectError{Config: &pgconn.Config{}}, context.DeadlineExceeded),
		"firewall":                    fmt.Errorf("dial: %w", errors.Join(&pgconn.ConnectError{Config: &pgconn.Config{}}, context.DeadlineExceeded)),
	} {
		if got := unavailableError("append", err); !strings.Contains(got.Error(), hint) || errors.Is(got, journal.ErrRefused) {
			t.Errorf("got %v, want it to say %q and not to be a refusal", got, hint)
		}
	}
}

func TestOpenErrorIncludesRemedy(t *testing.T) {
	for code, remedy := range map[string]string{
		"3D000": "create the database", "28P01": "password", "28000": "pg_hba.conf", "42501": "CREATE",
	} {
		err := openError(&pgconn.PgError{Severity: "ERROR", Code: code})
		if errors.Is(err, journal.ErrUnavailable) || !strings.Contains(err.Error(), remedy) {
			t.Errorf("%s: got %v, want it to say %q and not to be tried again", code, err, remedy)
		}
	}
	for _, code := range []string{"57P03", "53300"} { // starting, too many connections
		if err := openError(&pgconn.PgError{Severity: "FATAL", Code: code}); !errors.Is(err, journal.ErrUnavailable) {
			t.Errorf("%s: got %v, want ErrUnavailable", code, err)
		}
	}
}
