//go:build unix

package cli_test

import (
	"os/exec"
	"strings"
	"testing"
	"unicode"

	"github.com/holdfast-go/holdfast/internal/cli"
)

func TestCommandPassesArgumentsThroughShell(t *testing.T) {
	args := []string{
		"plain", "", "-Kq3vX9", "a;echo SECOND", "a';echo SECOND;'", "$(echo a) `echo b` $HOME", "*", "~", `a\`, "Zoë Smith",
		"two  spaces", "line\nbreak'; echo SECOND", "e\x1b[2J1", "\u202eabc\u200b", "\xffa",
	}
	command := cli.Command("show", args...)
	if strings.ContainsFunc(command, func(r rune) bool { return !unicode.IsPrint(r) }) || strings.Contains(command, "  ") {
		t.Errorf("got %q, which cannot be copied from a screen", command)
	}

	out, err := exec.CommandContext(t.Context(), "bash", "-c", `show() { printf '[%s]' "$@"; }; `+command).CombinedOutput()
	if want := "[--][" + strings.Join(args, "][") + "]"; err != nil || string(out) != want {
		t.Errorf("got %q, %v, want %q", out, err, want)
	}
	if got, want := cli.Command("holdfast free", "cart", "acme/7"), "holdfast free cart acme/7"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
