package main

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/app"
)

func run(args []string, stdout, stderr io.Writer) int {
	return program().Run(context.Background(), args, stdout, stderr)
}

func TestExitCodes(t *testing.T) {
	alive := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/alive" {
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(alive.Close)
	sick := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	t.Cleanup(sick.Close)
	file := t.TempDir() + "/file"
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	tests := []struct {
		name string
		args string
		code int
		want string // in the output
	}{
		{"help", "--help", 0, "Run several nodes"},
		{"nothing", "", 0, "Usage: demo-bank"},
		{"help of a command", "dev --help", 0, "--base-port"},
		{"unknown flag", "dev --node 3", 2, "unknown argument --node: did you mean --nodes? (see 'demo-bank dev --help')"},
		{"flag in capitals", "serve --Zone=a", 2, "unknown argument --Zone: did you mean --zone?"},
		{"unknown command", "server", 2, "invalid subcommand: server (see 'demo-bank --help')"},
		{"not a number", "dev --nodes three", 2, "--nodes"},
		{"no duration", "serve --stable-margin=5", 2, `--stable-margin is "5": it must be a time with its unit, such as 500ms, 10s or 2m (see 'demo-bank serve --help')`},
		{"no level", "serve --log-level loud", 2, "--log-level"},
		{"no value", "serve --zone", 2, "missing value for --zone"},
		{"a list in pieces", "serve --roles a --roles=b", 2, "--roles is given 2 times: give it once, with all values separated by commas"},
		{"sources in pieces", "serve --discovery dns:a --discovery dns:b", 2, "separated by semicolons"},
		{"half of a parameter", "serve --split-brain-param quorum-size", 2, `expected NAME=VALUE but got "quorum-size"`},
		{"no profile of ours", "serve --profile slow", 2, `--profile is "slow": it must be default or fast`},
		{"no format of ours", "serve --log-format xml", 2, `--log-format is "xml": it must be json or text`},
		{"a flag alone", "--", 2, "no command is given"},
		{"no store", "create-table", 2, "STORE is required (or environment variable HOLDFAST_STORE)"},
		{"two stores", "create-table dynamodb://a dynamodb://b", 2, "too many positional arguments"},
		{"no node", "dev --nodes 0", 2, "--nodes is 0: it must be 1 to 9"},
		{"a pause before the end", "dev --replace-after=-1s", 2, "--replace-after is -1s: it must not be negative"},
		{"too many nodes", "dev --nodes 10", 2, "--nodes is 10: it must be 1 to 9"},
		{"port too high", "dev --base-port 65000", 2, "--base-port is 65000"},
		{"data is a file", "dev --data FILE", 1, "choose another one with --data"},
		{"contradiction", "serve --no-new-cluster-enabled --drain-idle=-1s", 2, "--drain-idle is -1s"},
		{"tenant with a slash", "serve --tenants=a/b", 2, "--tenants"},
		{"no tenant", "serve --tenants= --api-addr=x", 2, "--tenants is empty"},
		{"no time for a request", "serve --request-timeout=0s", 2, "--request-timeout"},
		{"peer with a path", "serve --api-peers=http://h:1/x", 2, "--api-peers"},
		{"journal in a file", "serve --journal FILE/x/bank.sqlite", 15, "--journal"},
		{"store and journal", "serve --store postgres://h/d --journal x", 2, "leave one out"},
		{"a store of a kind that is not known", "serve --store mysql://user:secret@h/d", 2, `not "mysql"`},
		{"a password with an @", "serve --store postgres://user:half@secret@h/d", 2, "%40"},
		{"a store with a wrong port", "serve --store postgres://user:secret@h:port/d", 2, "--store: "},
		{"a table with a parameter that is not known", "serve --store dynamodb://bank?regoin=x", 2, "regoin"},
		{"a table with a password", "serve --store dynamodb://user:secret@bank", 2, "credentials"},
		{"a table to create of another kind", "create-table postgres://user:secret@h/d", 2, `scheme is "postgres"`},
		{"a table with half a capacity", "create-table dynamodb://bank --read 3", 2, "--read and --write"},
		{"healthcheck of a live node", "healthcheck --addr " + alive.Listener.Addr().String(), 0, ""},
		{"healthcheck of a sick node", "healthcheck --addr " + sick.Listener.Addr().String(), 1, "not alive"},
		{"healthcheck of nothing", "healthcheck --addr 127.0.0.1:1", 1, "not alive"},
		{"healthcheck of nonsense", "healthcheck --addr nowhere", 2, "must be host:port"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var out bytes.Buffer
			code := run(splitArgs(tt.args, "FILE", file), &out, &out)
			if code != tt.code || !strings.Contains(out.String(), tt.want) {
				t.Errorf("demo-bank %s: got exit code %d and %q, want %d and %q", tt.args, code, out.String(), tt.code, tt.want)
			}
			if strings.Contains(out.String(), "secret") {
				t.Errorf("demo-bank %s: the password is in %q", tt.args, out.String())
			}
		})
	}
}

func TestTenantsFileHasOneNamePerLine(t *testing.T) {
	file := t.TempDir() + "/tenants"
	if err := os.WriteFile(file, []byte("tenant-a,tenant-b\r\ntenant-c\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	served, err := (&serveFlags{TenantsFile: app.Path(file)}).newTenantCheck(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	// A tenant with a comma in its name may have accounts.
	for name, want := range map[string]bool{"tenant-a": false, "tenant-c": true, "tenant-a,tenant-b": true, "": false, "tenant": false} {
		if got := served(t.Context(), name); got != want {
			t.Errorf("%q: got %v, want %v", name, got, want)
		}
	}
}

// splitArgs splits a command line at spaces, and then replaces a placeholder with a path, which may contain spaces.
func splitArgs(line, placeholder, path string) []string {
	args := strings.Fields(line)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], placeholder, path)
	}
	return args
}
