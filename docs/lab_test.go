//go:build ecslab

package docs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// freshClone is what a reader begins with.
func freshClone(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "holdfast")
	if out, err := exec.CommandContext(t.Context(), "git", "clone", "-q", "..", dir).CombinedOutput(); err != nil {
		t.Fatalf("git clone: %v\n%s", err, out)
	}
	return dir
}

// TestManualLongCommandsRun runs the commands that measure or break things, as root in a fresh clone. Each
// benchmark runs once, at its smallest size. The steps chaos and lab already run the fault injectors, so only their
// flags are checked here.
func TestManualLongCommandsRun(t *testing.T) {
	clone := freshClone(t)
	shorter := []string{
		"make bench", "GOFLAGS=\"$GOFLAGS -short\" make bench BENCHTIME=1x",
		"-bench . -tags postgres", "-short -benchtime 1x -bench . -skip IdleCluster//nodes=30 -tags postgres",
		"-bench ", "-short -benchtime 1x -bench ", "-move.entities 100000", "-move.entities 1000",
		"-clients 5000 -room 5000", "-clients 100 -room 100 -lines 5", "./bench/sockets", "./bench/sockets -sockets 500 -idle 2s -load 2s",
		"-timeout 0", "-timeout 60m", "-mutations .", "-mutations 'no session check'",
	}
	all := slices.DeleteFunc(commands(t), func(c command) bool { return way(c) != long })
	for i := 0; i < len(shorter); i += 2 {
		if !slices.ContainsFunc(all, func(c command) bool { return strings.Contains(c.text, shorter[i]) }) {
			t.Fatalf("no command contains %q; remove it from the replacements", shorter[i])
		}
	}

	for _, c := range all {
		t.Run(c.String(), func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), "bash", "-c", flagsOnly(strings.NewReplacer(shorter...).Replace(c.text)))
			cmd.Dir = clone
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}

// flagsOnly replaces the command of a fault injector with one that only checks its flags.
func flagsOnly(text string) string {
	text, _, _ = strings.Cut(text, "  #")
	switch {
	case strings.HasPrefix(text, "make chaos "):
		return "set -o pipefail; " + text + " --dry-run | sed 's/chaos run /chaos plan /' | bash -e"
	case strings.HasPrefix(text, ".bin/chaos run "):
		return strings.Replace(text, " run ", " plan ", 1)
	case strings.HasPrefix(text, ".bin/recovery "):
		return text + " -help"
	}
	return text
}

// TestManualLabRuns does what the page of the lab tells the reader to do, as root in a
// fresh clone.
func TestManualLabRuns(t *testing.T) {
	clone := freshClone(t)
	shell := func(text string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "bash", "-c", text)
		cmd.Dir = clone
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", text, err, out)
		}
		return string(out)
	}
	var lab *exec.Cmd
	said := filepath.Join(clone, "said")
	stop := func() {
		if lab == nil {
			return
		}
		_ = lab.Process.Signal(os.Interrupt)
		if err := lab.Wait(); err != nil {
			text, _ := os.ReadFile(said)
			t.Errorf("the lab ended with %v:\n%s", err, text)
		}
		lab = nil
	}
	defer stop()

	// A reader looks at the bank, which the page starts first, before the chat.
	var look, labs []string
	for _, c := range commands(t) {
		text, _, _ := strings.Cut(c.text, "  #")
		switch {
		case way(c) != "TestManualLabRuns":
		case strings.HasPrefix(text, "make "):
			shell(text)
		case strings.HasPrefix(text, ".bin/ecslab up "):
			labs = append(labs, text)
		default:
			look = append(look, strings.Replace(text, "tail -f", "tail", 1))
		}
	}

	if len(labs) != 2 || len(look) < 4 {
		t.Fatalf("got labs %q and commands %q, want two and those that look inside", labs, look)
	}
	for i, up := range labs {
		file, err := os.Create(said)
		if err != nil {
			t.Fatal(err)
		}
		lab = exec.CommandContext(t.Context(), "bash", "-c", "exec "+up)
		lab.Dir, lab.Stdout, lab.Stderr = clone, file, file
		if err := lab.Start(); err != nil {
			t.Fatal(err)
		}

		t.Logf("%s: whole after %s s", up, found(t, said, `is whole after ([0-9.]+) s`))
		if i == 0 {
			task := regexp.MustCompile(`(?m)^([0-9a-f]{8}) .* RUNNING`).FindStringSubmatch(shell(".bin/ecslab status"))
			if task == nil {
				t.Fatal("no task runs")
			}
			for _, text := range look {
				if out := shell(strings.Replace(text, "8c95fa29", task[1], 1)); out == "" || (strings.Contains(text, "deposit") && !strings.Contains(out, `"balance":5`)) {
					t.Errorf("%s: got %q", text, out)
				}
			}
		}
		stop()
		_ = file.Close()
	}
}
