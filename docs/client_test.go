//go:build browser

package docs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
)

// TestDocumentedClientMatchesService runs the commands of the page with npm, compiles its client
// with the types that they make of the seats service, and runs it. The step browser has node.
func TestDocumentedClientMatchesService(t *testing.T) {
	text, err := os.ReadFile("how-to/http.md")
	if err != nil {
		t.Fatal(err)
	}
	addr := porttest.Addrs(t, 2)
	startSeats(t, addr[0], addr[1])
	patiently(t, `-X PUT --json '{"name":"Hamlet","price":2500,"seats":60}' `+addr[0]+"/shows/hamlet")

	dir := t.TempDir()
	run := func(command string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "bash", "-ec", command)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	here := strings.NewReplacer("127.0.0.1:8080", addr[0])
	blocks, _ := fences(t, "how-to/http.md", "sh")
	run("npm init -y && npm pkg set type=module")
	run(here.Replace(blocks[0]))
	client := regexp.MustCompile("(?s)`client.ts`:\n\n```ts\n(.*?)```\n").FindSubmatch(text)
	if client == nil {
		t.Fatal("the page has no client.ts")
	}
	if err := os.WriteFile(filepath.Join(dir, "client.ts"), []byte(here.Replace(string(client[1]))), 0o600); err != nil {
		t.Fatal(err)
	}

	run("npx tsc --strict --target es2022 --module esnext --moduleResolution bundler client.ts")
	for _, want := range []string{"2 seats for 5000 cents", "seats-taken: seat 1 is taken"} {
		if got := run("node client.js"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
