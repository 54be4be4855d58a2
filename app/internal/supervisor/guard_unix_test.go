//go:build unix

package supervisor

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// Linux does not need the guard, but runs this test on behalf of macOS.
func TestGuardKillsOrphan(t *testing.T) {
	const isParent = "SUPERVISOR_TEST_GUARD"
	node := fake("n", "calls")
	if os.Getenv(isParent) == "" {
		parent := exec.CommandContext(t.Context(), node.Path, "-test.run=^"+t.Name()+"$")
		parent.Env = append(os.Environ(), isParent+"=true")
		checkChildDies(t, parent)
		return
	}

	child := exec.CommandContext(t.Context(), node.Path)
	child.Env = node.Env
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
