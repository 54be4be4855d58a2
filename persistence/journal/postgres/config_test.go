package postgres

import (
	"crypto/tls"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

func TestConfigReportsEveryProblemAtOnce(t *testing.T) {
	err := Config{
		URL: "postgres://me:secret@host:port/db", Schema: strings.Repeat("s", 64), Connections: -1,
		ConnectTimeout: -1, Timeout: 2 * time.Hour, Retention: -1,
	}.Validate()
	for _, field := range []string{"URL", "Schema", "Connections", "ConnectTimeout", "Timeout is 2h", "Retention"} {
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("got %v, want it to name %s", err, field)
		}
	}
	if err != nil && strings.Contains(err.Error(), "secret") {
		t.Errorf("the password is in %q", err)
	}
	if err := (Config{}).Validate(); err == nil || !strings.Contains(err.Error(), "URL is empty") {
		t.Errorf("got %v, want it to ask for the URL", err)
	}

	for parameter, remedy := range map[string]string{"auth=iam": "&rdsiam.Login{}", "schema=a": "set Schema"} {
		if err := (Config{URL: "postgres://host/db?" + parameter}).Validate(); err == nil || !strings.Contains(err.Error(), remedy) {
			t.Errorf("%s: got %v, want %q", parameter, err, remedy)
		}
	}

	if err := (Config{URL: "postgres://host/db"}).Validate(); err != nil {
		t.Errorf("defaults: %v", err)
	}
}

func TestConfigTLSOverridesURL(t *testing.T) {
	cc, err := Config{
		URL: "postgres://a:5432,b:5433/db?sslmode=prefer", TLS: &tls.Config{MinVersion: tls.VersionTLS13},
	}.WithDefaults().connConfig()
	if err != nil {
		t.Fatal(err)
	}
	if got := cc.TLSConfig; got == nil || got.ServerName != "a" || got.MinVersion != tls.VersionTLS13 {
		t.Errorf("got %+v, want TLS 1.3 to a", got)
	}

	for _, f := range cc.Fallbacks {
		if f.TLSConfig == nil || f.TLSConfig.ServerName != f.Host {
			t.Errorf("fallback %s: got %+v, want no way without TLS", f.Host, f.TLSConfig)
		}
	}

	if cc.ConnectTimeout != DefaultConnectTimeout {
		t.Errorf("got %v, want %v", cc.ConnectTimeout, DefaultConnectTimeout)
	}
}

func TestStatementsNameTheirSchema(t *testing.T) {
	s := newStatements(`my "schema`)
	for name, sql := range map[string]string{"append": s.append, "forget": s.forget, "tail": s.tail, "claim": s.claim} {
		if strings.Contains(sql, "holdfast.") || !strings.Contains(sql, `"my ""schema".`) {
			t.Errorf("%s: got %s, want the tables of the schema", name, sql)
		}
	}
}

func TestMigrationsAreNumberedFromOne(t *testing.T) {
	texts, err := readMigrations()
	if err != nil || len(texts) == 0 {
		t.Fatalf("got %d migrations, %v", len(texts), err)
	}
	for n, text := range texts {
		if strings.Contains(text, "CREATE TABLE") && !strings.Contains(text, "holdfast.") {
			t.Errorf("migration %d does not name the schema", n+1)
		}
	}
}

func TestOffsetsAreReadBack(t *testing.T) {
	for _, p := range []position{{1, 0}, {1, 7}, {1<<64 - 1, 1<<63 - 1}} {
		got, err := parseOffset(p.offset())
		if err != nil || got != p {
			t.Errorf("%q: got %+v %v, want %+v", p.offset(), got, err, p)
		}
	}
}

func FuzzOffset(f *testing.F) {
	for _, s := range []string{"", "1.2", "1", ".", "-1.2", "1.-2", "18446744073709551616.1", "1.2.3"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		p, err := parseOffset(journal.Offset(s))
		if err != nil {
			return
		}
		if again, err := parseOffset(p.offset()); err != nil || again != p {
			t.Errorf("%q: got %+v %v, want %+v", s, again, err, p)
		}
	})
}
