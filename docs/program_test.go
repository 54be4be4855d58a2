//go:build system || browser

package docs_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	_ "github.com/rs/cors" // keeps the library of developGuide in go.mod

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

const (
	tutorial      = "tutorial.md"
	workflowGuide = "how-to/workflows.md"
	testGuide     = "how-to/testing.md"
	developGuide  = "how-to/develop.md"
)

// cutPage returns the text before and after a marker, which must exist.
func cutPage(t *testing.T, text, marker string) (before, after string) {
	t.Helper()
	before, after, ok := strings.Cut(text, marker)
	if !ok {
		t.Fatalf("the page has no %q", marker)
	}
	return before, after
}

// writeProgram writes the Go blocks of a page to dir, and applies its diffs. Each block must follow its file's name.
func writeProgram(t *testing.T, dir, text string) {
	t.Helper()
	blocks := regexp.MustCompile("(?s)`(\\w+\\.go)`:\n\n```(go|diff)\n(.*?)```\n").FindAllStringSubmatch(text, -1)
	if all := strings.Count(text, "```go\n") + strings.Count(text, "```diff\n"); len(blocks) != all || all == 0 {
		t.Fatalf("%d of %d blocks have a file name", len(blocks), all)
	}

	for _, b := range blocks {
		path, source := filepath.Join(dir, b[1]), b[3]
		if b[2] == "diff" {
			source = applyDiff(t, readPage(t, path), source)
		}
		writeSource(t, path, source)
	}
}

func writeSource(t *testing.T, path, source string) {
	t.Helper()
	checkFormat(t, source)
	if err := os.WriteFile(path, []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
}

// applyDiff applies one hunk without a header.
func applyDiff(t *testing.T, source, diff string) string {
	t.Helper()
	var old, changed strings.Builder
	for line := range strings.Lines(diff) {
		if line[0] != '+' {
			old.WriteString(line[1:])
		}
		if line[0] != '-' {
			changed.WriteString(line[1:])
		}
	}

	if n := strings.Count(source, old.String()); n != 1 {
		t.Fatalf("the diff matches its file %d times, want once:\n%s", n, diff)
	}
	return strings.Replace(source, old.String(), changed.String(), 1)
}

// startDevWith is like startDev, with additional environment variables.
func startDevWith(t *testing.T, dir, program string, base int, env []string, flags ...string) string {
	t.Helper()
	cmd := exec.CommandContext(context.Background(), filepath.Join(dir, program), append([]string{"dev", fmt.Sprint("--base-port=", base)}, flags...)...)
	log, err := os.Create(filepath.Join(dir, "output"))
	if err != nil {
		t.Fatal(err)
	}

	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
	cmd.Env = append(cmd.Environ(), env...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(cmd.Process.Signal(os.Interrupt), cmd.Wait(), log.Close()); err != nil {
			t.Errorf("after Ctrl-C: got %v, want exit code 0", err)
		}
	})
	waittest.Nil(t, "the banner of dev", func() error {
		banner, err := os.ReadFile(log.Name())
		if err == nil && !bytes.Contains(banner, []byte("Ctrl-C stops")) {
			err = fmt.Errorf("got %q", banner)
		}
		return err
	})
	return log.Name()
}

// requireThisModule creates a module in a workspace with this one. A replace directive would give this
// module a version, and with -trimpath, the go command would then compile all of it again.
func requireThisModule(t *testing.T, dir string) {
	t.Helper()
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"go.mod":  "module example.com/bank\n\ngo 1.26.0\n",
		"go.work": fmt.Sprintf("go 1.26.0\n\nuse .\nuse %q\n", root),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// inTutorial runs the go command with this machine's settings, so that it shares the build cache. It may use the module
// proxy, because a workspace needs google.golang.org/genproto, which "go mod download" does not fetch.
func inTutorial(t *testing.T, dir, command string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", append([]string{command}, args...)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOWORK="+filepath.Join(dir, "go.work"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go %s %s: %v\n%s", command, strings.Join(args, " "), err, out)
	}
}
