package main

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

func TestTokenFlagsOfAllQueries(t *testing.T) {
	parser, err := newParser(&commandTree{}, &environment{ctx: context.Background(), stdout: io.Discard, stderr: io.Discard}, func(int) {})
	if err != nil {
		t.Fatal(err)
	}
	for _, command := range parser.Model.Leaves(true) {
		has := func(name string) bool {
			return slices.ContainsFunc(command.Flags, func(f *kong.Flag) bool { return f.Name == name })
		}
		if has("url") && (!has("token") || !has("token-file")) {
			t.Errorf("%s has --url, but lacks --token or --token-file", command.FullPath())
		}
	}
}

func TestQueriesSendToken(t *testing.T) {
	slowtest.Skip(t)
	var header atomic.Value
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header.Store(r.Header.Get("Authorization"))
		http.NotFound(w, r)
	}))
	defer node.Close()

	for _, command := range []string{"members", "shards", "why order 7", "hot", "stuck", "events", "views list", "workflows list", "workflows show trip 7"} {
		header.Store("")
		run(append(strings.Fields(command), "--url", node.URL, "--token-file", "-"), strings.NewReader("secret\n"), io.Discard, io.Discard)
		if got := header.Load(); got != "Bearer secret" {
			t.Errorf("%s: got Authorization %q, want the token", command, got)
		}
	}

	t.Setenv("HOLDFAST_TOKEN_FILE", t.TempDir()+"/missing")
	run([]string{"members", "--url", node.URL}, nil, io.Discard, io.Discard)
	if got := header.Load(); got != "" {
		t.Errorf("with an unreadable variable: got Authorization %q, want a request without a token", got)
	}
}
