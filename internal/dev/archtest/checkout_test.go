package archtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// With the defaults of Git for Windows, a checkout has the bytes that were committed.
func TestCheckoutKeepsLineEndings(t *testing.T) {
	attributes, err := os.ReadFile("../../../.gitattributes")
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{
		".gitattributes":       string(attributes),
		"deploy/up":            "#!/bin/sh\necho\n",
		"api/testdata/unix":    "a\nb\n",
		"api/testdata/request": "GET / HTTP/1.1\r\n\r\n",
	}

	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	for _, args := range [][]string{{"init"}, {"add", "."}, {"checkout-index", "--all", "--prefix=clone/"}} {
		git := exec.CommandContext(t.Context(), "git", append([]string{"-c", "core.autocrlf=true"}, args...)...)
		git.Dir = dir
		git.Env = append(os.Environ(), "GIT_DIR=.git", "GIT_INDEX_FILE=.git/index") // a hook of Git may run the tests
		if out, err := git.CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v\n%s", args, err, out)
		}
	}

	for name, want := range files {
		if got, err := os.ReadFile(filepath.Join(dir, "clone", name)); string(got) != want {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, want)
		}
	}
}
