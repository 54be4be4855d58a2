package docs_test

import (
	"context"
	"go/format"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	_ "go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

func readPage(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// found waits until a file has a text, and returns its first group.
func found(t *testing.T, file, pattern string) string {
	t.Helper()
	for deadline := time.Now().Add(waittest.Limit(t)); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if m := regexp.MustCompile(pattern).FindSubmatch(text); m != nil {
			return string(m[1])
		}
	}
	t.Fatalf("%s has no %s", file, pattern)
	return ""
}

// fences returns the fenced blocks of a page that are of a language, with what
// comes after each.
func fences(t *testing.T, page, language string) (blocks, rest []string) {
	t.Helper()
	b, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}

	for text := string(b); ; {
		_, after, ok := strings.Cut(text, "\n```"+language+"\n")
		if !ok {
			return blocks, rest
		}
		block, after, ok := strings.Cut(after, "\n```\n")
		if !ok {
			t.Fatalf("%s: a block does not end", page)
		}
		blocks, rest, text = append(blocks, block+"\n"), append(rest, "\n"+after), "\n"+after
	}
}

func checkFormat(t *testing.T, program string) {
	t.Helper()
	if formatted, err := format.Source([]byte(program)); err != nil || string(formatted) != program {
		t.Errorf("the program is not formatted as gofmt does: %v\n%s", err, program)
	}
}

// startSeats runs examples/seats until the test ends.
func startSeats(t *testing.T, addr, management string) {
	t.Helper()
	_, port, _ := strings.Cut(management, ":")
	cmd := exec.CommandContext(context.Background(), buildtest.Program(t, "examples/seats"), "-http", addr, "-port", port, "-nodes", management)
	cmd.Dir, cmd.Stderr = t.TempDir(), t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}

// patiently runs curl until a node answers it, as a reader would.
func patiently(t *testing.T, args string) string {
	t.Helper()
	for deadline := time.Now().Add(waittest.Limit(t)); ; {
		out, err := exec.CommandContext(t.Context(), "bash", "-c", "curl -sS "+args).CombinedOutput()
		if err == nil && !strings.Contains(string(out), `"status":503`) {
			return strings.TrimSpace(string(out))
		}
		if time.Now().After(deadline) {
			t.Fatalf("curl %s: %v: %s", args, err, out)
		}
		time.Sleep(20 * time.Millisecond)
	}
}
