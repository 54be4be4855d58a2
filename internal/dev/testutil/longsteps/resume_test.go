//go:build linux

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// A recorded pass must apply only to the commit and seed that were tested, in any clone.
func TestPassesDependOnCommit(t *testing.T) {
	slowtest.Skip(t)
	const setup = `
		set -euo pipefail; . ./passes.sh; HOLDFAST_CI_CACHE=$PWD/cache
		go() { echo go1; }
		commit() { git add .; git -c user.name=test -c user.email=test@example.com commit -qm change; }
		git init -q work; cd work; echo one >test; commit
		for step in tools test chaos; do record_pass $step "$(pass_file $step)" test; done
	`
	const list = `; for step in tools test chaos lab; do [ ! -f "$(pass_file $step)" ] || echo $step; done`
	for change, want := range map[string]string{
		`git clone -q . ../clone; cd ../clone; GOFLAGS=-toolexec=$PWD/tool`: "test chaos",

		"echo two >test":         "",
		"echo two >test; commit": "",
		"echo new >untracked":    "",
		"go() { echo go2; }":     "",
		"SEED=12345":             "",
		"export FUZZTIME=123ms":  "",
		"GOFLAGS=-short":         "",

		`pass=$(pass_file lab); echo two >test; record_pass lab "$pass" test; echo one >test`: "test chaos",
		`mv .git ../moved; record_pass lab "$(pass_file lab)" test`:                           "",
	} {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", setup+change+list)
		cmd.Dir = t.TempDir()
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1", "GIT_CEILING_DIRECTORIES=" + cmd.Dir}
		if err := os.WriteFile(filepath.Join(cmd.Dir, "passes.sh"), []byte(read(t, ".ci/passes.sh")), 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := cmd.CombinedOutput()
		if got := strings.Join(strings.Fields(string(out)), " "); got != want || err != nil {
			t.Errorf("after %s: got %q, %v; want %q", change, got, err, want)
		}
	}
}
