package sqlite

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// memoryDir is on a file system whose locks count.
func memoryDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "holdfast") //nolint:usetesting // the disk of a container may have no such locks
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// TestOnlyTheDeathOfAProcessFreesItsLock: not that it is stopped, closes its store, opens
// the file again, or leaves a copy of the descriptor to a child that outlives it.
func TestOnlyTheDeathOfAProcessFreesItsLock(t *testing.T) {
	if path := os.Getenv(nodeEnv); path != "" {
		first := openStore(t, Config{Path: path})
		lock := first.Attest()
		closed(t, first)
		s := openStore(t, Config{Path: path})
		if lock == "" || s.Attest() != lock || s.Ended(lock) {
			t.Fatalf("got lock %q, want one that its own process holds", lock)
		}

		child := exec.CommandContext(t.Context(), "sleep", "1000")
		child.ExtraFiles = []*os.File{lifeLocks.files[lock]}
		if err := child.Start(); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path+".child", []byte(strconv.Itoa(child.Process.Pid)), 0o600); err != nil {
			t.Fatal(err)
		}
		serveNode(t, s)
		return
	}

	path := filepath.Join(memoryDir(t), "journal.db")
	n := startNode(t, path)
	n.append(t)
	s := openStore(t, Config{Path: path}) // as a tool does, without Attest
	_, lock, ok := lifeFile(path + ".gate")
	if !ok || s.Ended(lock) {
		t.Fatalf("lock %q of a process that lives: got that it has ended", lock)
	}
	if err := n.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	if s.Ended(lock) {
		t.Error("the process is stopped: got that it has ended")
	}

	n.kill()
	if s.Ended(lock) {
		t.Error("a child has a copy of the descriptor: got that the lock is free")
	}
	text, err := os.ReadFile(path + ".child")
	if err != nil {
		t.Fatal(err)
	}

	pid, err := strconv.Atoi(string(text))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}

	for began := time.Now(); !s.Ended(lock); time.Sleep(time.Millisecond) {
		if time.Since(began) > waittest.Limit(t) {
			t.Fatal("the lock of a process that has ended is never free")
		}
	}

	for _, other := range []string{"", "another-kernel" + lock, lock + "1"} {
		if s.Ended(other) {
			t.Errorf("lock %q, which the file does not have: got that its holder has ended", other)
		}
	}
}

// TestRecreatedFileHasNewLock checks that deleting the lock file next to the journal does not release the lock of a
// running process.
func TestRecreatedFileHasNewLock(t *testing.T) {
	path := filepath.Join(memoryDir(t), "journal.db")
	s := openStore(t, Config{Path: path})
	lock := s.Attest()
	if lock == "" {
		t.Fatal("got no lock")
	}
	if err := os.Remove(path + ".gate"); err != nil {
		t.Fatal(err)
	}
	if s.Ended(lock) {
		t.Error("got that its holder has ended")
	}
	if next := s.Attest(); next == "" || next == lock {
		t.Errorf("got lock %q after %q, want another one", next, lock)
	}
}
