//go:build system

package docs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The server is a bare repository, and the other modules come from this machine's module cache.
func TestInstallGuide(t *testing.T) {
	t.Parallel()
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	blocks, _ := fences(t, "how-to/develop.md", "sh")
	blocks = blocks[len(blocks)-3:]
	programs, _ := fences(t, "../README.md", "go")
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(programs[0]), 0o600); err != nil {
		t.Fatal(err)
	}

	script := `
		set -eu
		go -C "$ROOT" mod tidy -diff # unlike download, also fetches what the tests of dependencies import
		export GOPROXY="file://$(go env GOMODCACHE)/cache/download" GOSUMDB=off GOFLAGS="$(go env GOFLAGS) -modcacherw"
		export GOMODCACHE="$PWD/modules" GOBIN="$PWD/bin" GOENV="$PWD/env" GIT_CONFIG_GLOBAL="$PWD/gitconfig"
		unset GOPRIVATE GONOPROXY GONOSUMDB
		git config --global --add safe.directory '*'
		git init -q --bare server.git
		git -C server.git config receive.shallowUpdate true
		git clone -q --no-tags "$ROOT" clone
		cd clone
		` + blocks[0] + `
		mkdir ../bank && cd ../bank && mv ../main.go .
		go mod init example.com/bank
		go mod edit -replace=github.com/holdfast-go/holdfast=../missing
		` + blocks[1] + blocks[2] + `
		go build
		go version -m bank ../bin/holdfast`
	script = strings.NewReplacer("https://git.example.com/holdfast.git", `"file://$SERVER"`, "v0.N.0", "v0.15.0").Replace(script)
	cmd := exec.CommandContext(t.Context(), "bash", "-c", script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "ROOT="+root, "SERVER="+filepath.Join(dir, "server.git"))

	out, err := cmd.CombinedOutput()
	if got := strings.Count(string(out), "\tgithub.com/holdfast-go/holdfast\tv0.15.0\th1:"); err != nil || got != 2 {
		t.Errorf("got %d programs with the tagged version and %v, want 2:\n%s", got, err, out)
	}
}
