//go:build linux && chaostest

package services

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// The nodes are children of a script, and one of them is paused when the signal arrives.
func TestNoNodeOutlivesCommand(t *testing.T) {
	t.Parallel()
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGKILL} {
		t.Run(signal.String(), func(t *testing.T) {
			p := newCounterProject(t)
			p.writeFile(t, "pids", "")
			p.writeFile(t, "start", "#!/bin/sh\ncounter \"$@\" &\necho $! >>\"$GOBIN/pids\"\nwait $!\n")
			hasNodeInState := func(states string) bool {
				for pid := range strings.FieldsSeq(readFile(t, p.dir+"/pids")) {
					stat, _ := os.ReadFile("/proc/" + pid + "/stat")
					if _, state, ok := strings.Cut(string(stat), "(counter) "); ok && strings.Contains(states, state[:1]) {
						return true
					}
				}
				return false
			}

			cmd := p.prepareCommand(t, "exec env --default-signal TMPDIR=. chaos test chaos.http --rate 2 --faults pause -- ./start")
			check(t, cmd.Start())
			waittest.Until(t, "the pause", func() bool { return hasNodeInState("T") })
			check(t, cmd.Process.Signal(signal))

			if err := cmd.Wait(); signal != syscall.SIGKILL && cmd.ProcessState.ExitCode() != 2 {
				t.Errorf("got %v, want exit code 2", err)
			}
			waittest.Until(t, "the exit of the nodes", func() bool { return !hasNodeInState("RSDT") })
		})
	}
}

// The run gets as far as the wrong request, although the environment has another store and other nodes.
func TestWrongFileInProductionEnvironment(t *testing.T) {
	t.Parallel()
	p := newCounterProject(t)
	p.writeFile(t, "chaos.http", "\ufeffPOST /missing?code={{$processEnv CODE}} HTTP/1.1\r\n###\r\nGET /counters/1")
	p.env = append(p.env, "CODE=hunter2", "HOLDFAST_STORE=sqlite://"+p.dir+"/production", "HOLDFAST_JOURNAL="+p.dir+"/production",
		"HOLDFAST_CONTACT_POINTS=invalid:address:", "HOLDFAST_NEW_CLUSTER_ENABLED=false")

	reports := p.checkVerdict(t, "chaos test chaos.http -- ./counter serve", 2, `DATABASE_URL.*no fault was injected.*line 1, POST /missing.*actual: +404`)
	if strings.Contains(reports, "hunter2") {
		t.Error("a report contains a value from the environment")
	}
	p.runCommand(t, "test ! -e production")
}
