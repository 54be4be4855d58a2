package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

func TestServiceCommandOmitsCredentials(t *testing.T) {
	c := testCmd{Store: "postgres://u:hunter2@db/x", Check: "verify hunter2", Program: []string{"./shop", "--a", "hunter2", "--b=hunter2", "-phunter2"}}
	got := c.formatCommand(append([]string{"test", "chaos.http", "--store=" + c.Store, "--check", c.Check, "--"}, c.Program...))
	if strings.Contains(got, "hunter2") || !strings.Contains(got, "-- ./shop --a [redacted] --b=") {
		t.Errorf("got %q, want the command without its credentials", got)
	}
}

func TestInvalidServiceSettings(t *testing.T) {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	if err := os.WriteFile("chaos.http", []byte("POST /a"), 0o600); err != nil {
		t.Fatal(err)
	}

	c := testCmd{File: "chaos.http", Program: []string{program}, Update: program, Faults: "cut-zone,roll-all"}
	err = c.Run(t.Context(), nil)
	for _, want := range []string{"cut-zone", "--rate", "two deployments", "no data would be checked"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestEnvironmentIsSecretBeforeFirstRequest(t *testing.T) {
	t.Setenv("PW", "hunter2")
	t.Chdir(t.TempDir())
	if err := os.WriteFile("chaos.http", []byte("POST /a\n\n{{$processEnv PW}}"), 0o600); err != nil {
		t.Fatal(err)
	}

	c := testCmd{File: "chaos.http", Faults: "kill"}
	cfg, err := c.buildConfig()
	if err != nil {
		t.Fatal(err)
	}
	if got := cfg.Secrets.Remove("bad hunter2"); got != "bad [redacted]" {
		t.Errorf("got %q, want the text without the credential", got)
	}
}

func TestRelativeStoreKeepsParameters(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	for _, name := range []string{"chaos.http", "b.db?x=1"} {
		if err := os.WriteFile(name, []byte("POST /a"), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	for _, tt := range []struct{ store, file, query string }{
		{"sqlite://a.db", "a.db", ""},
		{"sqlite://a.db?retention=72h", "a.db", "?retention=72h"},
		{"sqlite://a%3F.db?retention=72h", "a?.db", "?retention=72h"},
		{"sqlite://b.db?x=1", "b.db?x=1", ""},
	} {
		c := testCmd{File: "chaos.http", Faults: "kill", Store: tt.store}
		cfg, err := c.buildConfig()
		if want := open.FileURL(filepath.Join(dir, tt.file)) + tt.query; err != nil || cfg.Store != want {
			t.Errorf("%s: got %q, %v; want %q", tt.store, cfg.Store, err, want)
		}
	}
}
