//go:build system || compat || record

package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

func TestBankResumesFromStore(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	forEachRelease(t, func(t *testing.T, r release) {
		n := serve(t, built(t, "demo-bank"), "--data="+r.copy(t, "bank"))
		checkBank(t, n, r.path("bank.json"))
		n.stop(t)
	})
}

func TestBankResumesFromExport(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	forEachRelease(t, func(t *testing.T, r release) {
		data := t.TempDir()
		url := "sqlite://" + filepath.Join(data, "bank.sqlite")
		operate(t, "journal", "import", "--force", r.path("bank.jsonl"), url)
		operate(t, "journal", "verify", url)
		operate(t, "journal", "resume", url)
		n := serve(t, built(t, "demo-bank"), "--data="+data)
		checkBank(t, n, r.path("bank.json"))
		n.stop(t)
	})
}

func TestChatResumesFromStore(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	forEachRelease(t, func(t *testing.T, r release) {
		n := serve(t, built(t, "demo-chat"), "--data="+r.copy(t, "chat"), "--drain-spread=10ms", chatSecret)
		checkChat(t, n, r.path("chat.json"))
		n.stop(t)
	})
}

// copy returns a folder with the files of a recorded one.
func (r release) copy(t *testing.T, name string) string {
	t.Helper()
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(r.path(name))); err != nil {
		t.Fatal(err)
	}
	return to
}

// operate runs a command of the operators' program.
func operate(t *testing.T, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), built(t, "holdfast"), args...)
	cmd.Env = environment()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("holdfast %v: %v\n%s", args, err, out)
	}
}
