//go:build system

package docs_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// TestDevelopGuide applies the guide's changes to the tutorial's bank, and runs its holdfast commands.
func TestDevelopGuide(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	dir := t.TempDir()
	requireThisModule(t, dir)

	guide, _ := cutPage(t, readPage(t, developGuide), "\n## Configure the program\n")
	payout, _ := cutPage(t, readPage(t, workflowGuide), "\n## Call a real provider\n")
	writeProgram(t, dir, readPage(t, tutorial)+payout+guide)
	source := filepath.Join(dir, "payout.go")
	writeSource(t, source, strings.Replace(readPage(t, source), "import (\n", "import (\n\t\"log/slog\"\n\n", 1))
	inTutorial(t, dir, "run", "-exec", "cp", ".", "bank")

	tool, base := buildtest.Program(t, "cmd/holdfast"), porttest.Row(t, 200)
	startDevWith(t, dir, "bank", base, []string{found(t, developGuide, "export (BANK_USERS=[^`]+)")}, "--nodes=1")
	bank := fmt.Sprint("127.0.0.1:", base)
	patiently(t, bank+"/accounts/alice/moves -d amount=100 --oauth2-bearer secret2")
	patiently(t, requests(payout, map[string]string{"127.0.0.1:9000": bank})[0][0])
	found(t, filepath.Join(dir, "holdfast-data", "dev.log"), `(sending payout)`)

	for _, line := range regexp.MustCompile(`(?m)^holdfast (.+)$`).FindAllStringSubmatch(guide, -1) {
		args := fmt.Sprintf("%s --url http://127.0.0.1:%d --token-file holdfast-data/management-token", line[1], base+102)
		waittest.Nil(t, line[0], func() error {
			cmd := exec.CommandContext(t.Context(), tool, strings.Fields(args)...)
			cmd.Dir = dir
			if out, err := cmd.CombinedOutput(); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	}
}
