//go:build system

package docs_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

func TestDeviceGuide(t *testing.T) {
	slowtest.Skip(t)
	blocks, _ := fences(t, "how-to/websockets.md", "go")
	dir := t.TempDir()
	requireThisModule(t, dir)
	for i, name := range []string{"lock.go", "main.go", "lock_test.go"} {
		checkFormat(t, blocks[i])
		if err := os.WriteFile(filepath.Join(dir, name), []byte(blocks[i]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("HOLDFAST_TEST_RUNS", "1")
	inTutorial(t, dir, "test", ".")
}
