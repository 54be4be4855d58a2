//go:build unix

package supervisor

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
)

// Linux does not need the guard, but runs these tests on behalf of macOS.
func TestGuardKillsOrphan(t *testing.T) {
	checkGuardKillsChild(t, (*os.Process).Kill)
}

// A closing terminal sends SIGHUP to the whole process group of its command.
func TestGuardSurvivesClosedTerminal(t *testing.T) {
	checkGuardKillsChild(t, func(p *os.Process) error { return syscall.Kill(-p.Pid, syscall.SIGHUP) })
}

// checkGuardKillsChild runs the current test again in a process that guards a child. It passes that process to kill, and
// checks that the child exits.
func checkGuardKillsChild(t *testing.T, kill func(*os.Process) error) {
	t.Helper()
	const isParent = "SUPERVISOR_TEST_GUARD"
	node := fake("n", "calls")
	if os.Getenv(isParent) == "" {
		// Under nohup, the parent would inherit an ignored SIGHUP. A handled signal is reset to its default action.
		hangups := make(chan os.Signal, 1)
		signal.Notify(hangups, syscall.SIGHUP)
		defer signal.Stop(hangups)

		parent := exec.CommandContext(t.Context(), node.Path, "-test.run=^"+t.Name()+"$")
		parent.Env, parent.SysProcAttr = append(os.Environ(), isParent+"=true"), &syscall.SysProcAttr{Setpgid: true}
		checkChildDies(t, parent, kill)
		return
	}

	child := exec.CommandContext(t.Context(), node.Path)
	child.Env, child.SysProcAttr = node.Env, &syscall.SysProcAttr{Setpgid: true}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := startGuard(child.Process.Pid); err != nil {
		t.Fatal(err)
	}
	fmt.Println("started")
	t.Error(child.Wait()) // this process is killed first
}

// A released guard must not kill anything, because the ID may belong to another process by then.
func TestReleasedGuardKillsNothing(t *testing.T) {
	node, out := fake("n", "polite"), newLog()
	child := exec.CommandContext(t.Context(), node.Path)
	child.Env, child.Stdout = node.Env, out
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	out.wait(t, "ready\n", 1)

	release, err := startGuard(child.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	release()

	if err := child.Process.Signal(syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	if err := child.Wait(); err != nil {
		t.Errorf("got %v, want a normal exit", err)
	}
}
