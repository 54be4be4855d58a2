//go:build system && unix

package main

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfast-go/holdfast/cmd/internal/demotest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

func TestDevStartsNodesBehindAFrontDoor(t *testing.T) {
	slowtest.Skip(t)
	d := startDev(t, "fake node", 3, t.TempDir()+"/data")
	seen := map[string]bool{d.get(t): true, d.get(t): true, d.get(t): true}
	if len(seen) != 3 || !seen["zone-a"] || !seen["zone-b"] || !seen["zone-c"] {
		t.Errorf("answers through the front door: got %v, want one of each node", seen)
	}

	for _, want := range []string{
		fmt.Sprintf(`Bank +http://127.0.0.1:%d\n`, d.Base),
		fmt.Sprintf(`Dashboard +http://127.0.0.1:%d/#token=\w+\n`, d.Base+102),
		fmt.Sprintf(`curl .*'http://127.0.0.1:%d/accounts/42/deposit`, d.Base),
		`Kill node-3 +kill -9 \d+`,
	} {
		d.Out.Find(t, want, 1)
	}

	d.Stop()
	if err := <-d.Done; err != nil {
		t.Errorf("dev: got %v, want nil", err)
	}
	if got := strings.Count(d.Out.String(), "| stopping\n"); got != 3 {
		t.Errorf("nodes that stopped by themselves: got %d, want 3", got)
	}
}

func TestDevWithRestartsDisabled(t *testing.T) {
	slowtest.Skip(t)
	d := startDev(t, "fake node", 1, t.TempDir()+"/data", "--no-replace")
	d.Signal(t, 1, syscall.SIGKILL)
	if err := <-d.Done; err == nil || !strings.Contains(err.Error(), "no node is left") {
		t.Errorf("dev: got %v, want that no node is left", err)
	}
}

func TestDevReportsPortInUse(t *testing.T) {
	base := demotest.FreeBase(t, 2)
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", fmt.Sprintf("127.0.0.1:%d", base+202))
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	}()

	out := demotest.NewOutput()
	err = demotest.Run(t.Context(), program(), out, "dev", "--nodes=2", fmt.Sprintf("--base-port=%d", base), "--data="+t.TempDir())
	want := fmt.Sprintf("exit code 1: demo-bank: port %d, for the management API of node-2, is in use: stop the process that listens on it, or choose other ports with --base-port", base+202)
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %q", err, want)
	}
	if out.String() != "" {
		t.Errorf("output: got %q, want none before the error", out.String())
	}
}

func TestTwoDevsDoNotShareData(t *testing.T) {
	slowtest.Skip(t)
	d := startDev(t, "fake node", 1, t.TempDir()+"/data")
	err := demotest.Run(t.Context(), program(), io.Discard, "dev", "--data", d.data)
	if err == nil || !strings.Contains(err.Error(), "in use by another dev") {
		t.Errorf("got %v, want that the directory is in use", err)
	}
}

// This test checks the terminal output of dev.
func TestDevPrintsOneLinePerEvent(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	data := t.TempDir() + "/data"
	d := demotest.Start(t, program(), 2, data)
	pid, err := strconv.Atoi(d.Out.Find(t, `kill -9 (\d+)`, 1)[0])
	if err == nil {
		err = syscall.Kill(pid, syscall.SIGKILL)
	}
	if err != nil {
		t.Fatal(err)
	}

	d.Out.Find(t, `(?m)^node-2 died.*; restarted as pid \d+$`, 1)
	d.Stop()
	if err := <-d.Done; err != nil {
		t.Fatalf("dev: got %v, want nil", err)
	}
	if out := d.Out.String(); strings.Contains(out, "level=") {
		t.Errorf("got log lines in %s", out)
	}

	log, err := os.ReadFile(data + "/dev.log")
	if err != nil || !strings.Contains(string(log), "node-1     | ") {
		t.Errorf("got %q, %v, want the logs of the nodes", log, err)
	}
}

// The test freezes a node until the cluster removes it, and then resumes it.
func TestExitReportsReasonAndCode(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for _, tt := range []struct {
		name  string
		flags []string
		wake  string   // what the others do meanwhile
		want  []string // in the end
	}{
		{"downed", nil, `msg="member is downed"`, []string{
			`node-3 .*msg="membership ended".*this node was downed`, `node-3 .*msg="coordinated shutdown ended".*exit_code=10`, `exited" node=node-3 pid=\d+ state="exit status 10"`,
		}},
		{"dissolved", []string{"--split-brain=down-all"}, `exited" node=node-2 pid=\d+ state="exit status 18"`, []string{
			`node-1 .*msg="membership ended".*down-all: here 2 .*, there 1 `, `exited" node=node-1 pid=\d+ state="exit status 18"`,
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			d := startDev(t, "node", 3, t.TempDir()+"/data", append(tt.flags, "--no-replace")...)
			d.Out.Find(t, `step="voter added"`, 2)
			d.Pause(t, 3)
			d.Out.Find(t, tt.wake, 1)
			d.Signal(t, 3, syscall.SIGCONT)
			for _, want := range tt.want {
				d.Out.Find(t, want, 1)
			}
		})
	}
}

func TestExitCodeForMismatchedSettings(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	d := startDev(t, "node", 1, t.TempDir()+"/data")
	addrs := porttest.Addrs(t, 3)
	args := []string{
		"serve", "--advertise=127.0.0.1", "--api-addr=" + addrs[0], "--management-addr=" + addrs[1], "--cluster-addr=" + addrs[2], "--data=" + d.data,
		fmt.Sprintf("--contact-points=127.0.0.1:%d", d.Base+102), "--no-new-cluster-enabled", "--drain-idle=1s",
		"--profile=fast", "--split-brain=keep-oldest",
	}
	var out bytes.Buffer
	code := run(args, &out, &out)
	if code != 13 {
		t.Errorf("got exit code %d, want 13: %s", code, out.String())
	}

	for _, want := range []string{
		"sbr.down-if-alone is true here and not set in the cluster",
		"sbr.strategy is keep-oldest here and keep-majority in the cluster", "session ttl is 1.5s here and 3s in the cluster",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("got %q, want %q in it", out.String(), want)
		}
	}
}
