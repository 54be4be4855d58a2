//go:build unix

package demotest

import (
	"os"
	"syscall"
	"testing"
)

// Pause stops a node with SIGSTOP, and waits until it has stopped. It needs --verbose.
//
// A node that stopped during a write would keep the lock of the shared SQLite file, and the other nodes could not take over.
// Pause therefore holds that lock in the meantime.
func (d *Dev) Pause(t *testing.T, node int) {
	t.Helper()
	gate, err := os.Open(d.journal + ".gate")
	if err != nil {
		t.Fatal(err)
	}
	defer gate.Close() //nolint:errcheck // it only releases the lock
	if err := syscall.Flock(int(gate.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}

	// The nodes are children of this process, which is notified when all of their threads have stopped.
	d.Signal(t, node, syscall.SIGSTOP)
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(d.pid(t, node), &status, syscall.WUNTRACED, nil); err != nil || status.Exited() || status.Signaled() {
		t.Fatalf("node-%d: got the status %#x, %v, want a stopped process", node, status, err)
	}
}
