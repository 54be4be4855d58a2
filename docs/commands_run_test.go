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
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// TestManualCommandsRun starts a bank as the tutorial does and runs the commands of the
// pages beside it, each page in one shell, but for addresses, ids and programs, which are built
// once.
func TestManualCommandsRun(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	for _, program := range []string{"demo-bank", "holdfast"} {
		if err := os.Rename(buildtest.Program(t, "cmd/"+program), filepath.Join(dir, program)); err != nil {
			t.Fatal(err)
		}
	}

	base := porttest.Row(t, 400)
	port := func(above int) string { return "127.0.0.1:" + strconv.Itoa(base+above) }
	said := startBank(t, dir, base)
	awaitVoters(t, "http://"+port(102)+"/cluster/members", 3)
	token, pid := found(t, said, `#token=(\S+)`), found(t, said, `kill -9 (\d+)`)
	for name, text := range map[string]string{".curlrc": "fail-with-body\nsilent\nshow-error\n", ".holdfast-token": token} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	toHere := strings.NewReplacer(
		"go run ./cmd/holdfast", "holdfast",
		"$HOME", dir, "export HOLDFAST_URL", "unset HOLDFAST_TOKEN; export HOLDFAST_URL", `"1a|1b,1c"`, `"zone-a|zone-b,zone-c"`,
		`'1a|1b,1c'`, `'zone-a|zone-b,zone-c'`,
		"10.0.1.7:25520", port(320), "10.0.1.8:25520", port(220), "13a3d7cb", "node-3",
		"10.0.1.7:9002", port(102), "10.0.1.10:9002", port(102), "127.0.0.1:9002", port(102),
		"127.0.0.1:9000", port(0), "127.0.0.1:9001", port(0), "-9 4713", "-9 "+pid, "seconds=10", "seconds=1",
		"members.json", filepath.Join(root, "cmd/holdfast/testdata/members.json"), "sqlite://bank.db", "sqlite://holdfast-data/bank.sqlite",
	)
	all := commands(t)
	for len(all) > 0 {
		page := all[0].page
		script := "set -ex\n"
		for ; len(all) > 0 && all[0].page == page; all = all[1:] {
			switch way(all[0]) {
			case here:
				script += toHere.Replace(all[0].text) + "\n"
			case refused:
				script += "! " + toHere.Replace(all[0].text) + "\n"
			}
		}

		if strings.Count(script, "\n") == 1 {
			continue
		}
		ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
		cmd := exec.CommandContext(ctx, "bash", "-c", script)
		cmd.WaitDelay = time.Second
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "CURL_HOME="+dir,
			"HOLDFAST_URL=http://"+port(102), "HOLDFAST_TOKEN="+token, "TOKEN="+token)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", page, err, out)
		}
		cancel()
	}
}

// startBank runs 'demo-bank dev' until the test ends, and returns the file of what it says.
func startBank(t *testing.T, dir string, base int) (said string) {
	t.Helper()
	said = filepath.Join(dir, "said")
	file, err := os.Create(said)
	if err != nil {
		t.Fatal(err)
	}

	bank := exec.CommandContext(context.WithoutCancel(t.Context()), filepath.Join(dir, "demo-bank"), "dev", "--base-port", strconv.Itoa(base))
	bank.Dir, bank.Stdout, bank.Stderr = dir, file, file
	if err := bank.Start(); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		_ = bank.Process.Signal(os.Interrupt)
		err := bank.Wait()
		if err != nil || t.Failed() {
			text, _ := os.ReadFile(said)
			t.Errorf("the bank ended with %v:\n%s", err, text)
		}
		_ = file.Close()
	})
	return said
}
