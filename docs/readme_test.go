//go:build system

package docs_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// TestReadmeProgramResponses builds the README's program in a new module, with only the
// README's go commands, and sends it the README's requests.
func TestReadmeProgramResponses(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	blocks, rest := fences(t, "../README.md", "go")
	if len(blocks) != 1 {
		t.Fatalf("got %d programs, want one", len(blocks))
	}

	checkFormat(t, blocks[0])
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(blocks[0]), 0o600); err != nil {
		t.Fatal(err)
	}

	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"mod", "init", "example.com/bank"},
		{"mod", "edit", found(t, "../README.md", `(?m)^go mod edit (\S+=)\.\./holdfast$`) + root},
		// Without a network, the modules that only the dependencies' tests need may be missing.
		append(strings.Fields(found(t, "../README.md", `(?m)^go (mod tidy)$`)), "-e"),
		{"list", "-mod=readonly", "-deps", "."}, // fails if go.mod or go.sum is incomplete
	} {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir = dir
		cmd.Env = append(cmd.Environ(), "GOPROXY=off", "GOSUMDB=off", "GOWORK=off")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %v: %v\n%s", args, err, out)
		}
	}

	requireThisModule(t, dir)
	inTutorial(t, dir, "run", "-exec", "cp", ".", "bank") // unlike go build, this caches the linked program
	base := porttest.Row(t, 400)
	startDev(t, dir, "bank", base)
	if got := curls(t, rest[0], map[string]string{"127.0.0.1:9000": "127.0.0.1:" + strconv.Itoa(base)}); got < 3 {
		t.Errorf("the README asks %d times, want 3", got)
	}
}

// serves builds a program in a module of its own and starts it as one node at free ports, because
// other tests run nodes at the same time. The program must answer the requests of a text as the
// text says, and end on Ctrl-C.
func serves(t *testing.T, files map[string]string, text string) (asked int) {
	t.Helper()
	const addr = "127.0.0.1:8080"
	free := porttest.Addrs(t, 3)
	dir := t.TempDir()
	requireThisModule(t, dir)
	for name, program := range files {
		checkFormat(t, program)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(program), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	inTutorial(t, dir, "vet", ".")
	inTutorial(t, dir, "run", "-exec", "cp", ".", "program") // go run keeps in the build cache what it links
	cmd := exec.CommandContext(context.Background(), filepath.Join(dir, "program"), "serve", "--advertise=127.0.0.1",
		"--api-addr="+free[0], "--management-addr="+free[1], "--cluster-addr="+free[2], "--stable-margin=1ms", "--drain-idle=1ms")
	cmd.Dir, cmd.Stderr = dir, t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = cmd.Process.Kill() })
	asked = curls(t, text, map[string]string{addr: free[0]})
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("after Ctrl-C: got %v, want exit code 0", err)
	}
	return asked
}
