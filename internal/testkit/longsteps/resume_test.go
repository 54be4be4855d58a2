//go:build linux

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/testkit/slowtest"
)

// A recorded pass must apply only to the files and settings that were tested.
func TestPassesDependOnContent(t *testing.T) {
	slowtest.Skip(t)
	const setup = `
		set -eu; . ./passes.sh; git init -q; echo .bin >.gitignore; touch a.go README.md; git add a.go
		for step in tools test chaos; do record_pass $step "$(pass_file $step)" a.go; done
	`
	const list = `; for step in tools test chaos lab; do [ ! -f "$(pass_file $step)" ] || echo $step; done`
	for change, want := range map[string]string{
		"git add .":             "test chaos",
		"echo text >README.md":  "chaos",
		"echo code >a.go":       "",
		"mv a.go b.go":          "",
		"touch 'new file.go'":   "",
		"SEED=12345":            "",
		"export FUZZTIME=123ms": "",
		`pass=$(pass_file lab); touch b.go; record_pass lab "$pass" a.go; rm b.go`: "test chaos",
	} {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", setup+change+list)
		cmd.Dir = t.TempDir()
		if err := os.WriteFile(filepath.Join(cmd.Dir, "passes.sh"), []byte(read(t, ".ci/passes.sh")), 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := cmd.CombinedOutput()
		if got := strings.Join(strings.Fields(string(out)), " "); got != want || err != nil {
			t.Errorf("after %s: got %q, %v; want %q", change, got, err, want)
		}
	}
}
