package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/flagtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

func TestExitCodes(t *testing.T) {
	dir := t.TempDir()
	secret := dir + "/secret"
	if err := os.WriteFile(secret, []byte("a secret of thirty-two bytes, or more\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir+"/short", []byte("short secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, tt := range []struct {
		name, args string
		code       int
		want       string
	}{
		{"help", "--help", 0, "Usage: demo-chat <command>"},
		{"unknown flag", "dev --node 3", 2, "unknown argument --node"},
		{"no secret", "serve", 2, "there is no secret for tokens"},
		{"two secrets", "serve --token-secret x --token-secret-file " + secret, 2, "leave one out"},
		{"a short secret", "serve --token-secret-file " + dir + "/short", 2, "give at least 32 random ones"},
		{"a secret that is not there", "serve --token-secret-file " + dir + "/none", 2, "--token-secret-file"},
		{"two ways to find others", "serve --query chat.local --discovery dns:x --token-secret-file " + secret, 2, "cannot be combined with --discovery"},
		{"a query with a port", "serve --query chat.local:9002 --token-secret-file " + secret, 2, "must be a plain DNS name"},
		{"a query without a number", "serve --query chat.local --token-secret-file " + secret, 2, "--required-contact-points is 0"},
		{"nothing is allowed", "serve --rate 0 --max-sockets=-1 --token-secret-file " + secret, 2, "--max-sockets is -1: it must be positive"},
		{"all at once", "serve --api-addr x --ping-every 0s --token-secret-file " + secret, 2, "--ping-every"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var out bytes.Buffer
			code := run(strings.Fields(tt.args), &out, &out)
			if code != tt.code || !strings.Contains(out.String(), tt.want) {
				t.Errorf("got exit code %d and %q, want %d and %q", code, out.String(), tt.code, tt.want)
			}
			if strings.Contains(out.String(), "short secret") {
				t.Errorf("the secret is in %q", out.String())
			}
		})
	}
}

func run(args []string, stdout, stderr io.Writer) int {
	return program().Run(context.Background(), args, stdout, stderr)
}

func TestQuerySelectsDNSDiscovery(t *testing.T) {
	p, got := program(), holdfast.Config{}
	p.Setup = func(_ context.Context, env *app.Env) error {
		got = *env.Config
		return io.EOF // do not start the node
	}
	var out bytes.Buffer
	p.Run(t.Context(), strings.Fields("serve --journal=memory --query=chat.local --required-contact-points=1 --token-secret="+strings.Repeat("s", 32)), &out, &out)
	if kind := fmt.Sprintf("%T", got.Discovery); !strings.HasPrefix(kind, "*dns.") {
		t.Errorf("got %s and %q, want discovery by DNS", kind, &out)
	}
}

func TestSecretsAreSeparatedAsPeopleDo(t *testing.T) {
	one, two := strings.Repeat("1", 32), strings.Repeat("2", 32)
	for text, want := range map[string][]string{
		one + " " + two: {one, two}, one + "," + two: {one, two}, one + ", " + two: {one, two}, one + ",2": {one + ",2"},
	} {
		if got, err := (&serveFlags{TokenSecret: text}).secrets(); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestProjectVariablesAreAccepted(t *testing.T) {
	slowtest.Skip(t)
	flagtest.CheckVariables(t, "../..", func(args ...string) string {
		var out strings.Builder
		run(args, &out, &out)
		return out.String()
	})
}
