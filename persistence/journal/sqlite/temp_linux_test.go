//go:build system

package sqlite

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Without a writable temporary directory, the error of a large erasure includes a remedy that works.
func TestEraseWithoutTemporaryDirectory(t *testing.T) {
	const rootVariable = "SQLITE_TEST_ROOT"
	if root := os.Getenv(rootVariable); root != "" {
		eraseInRoot(t, root)
		return
	}

	for _, tmp := range []string{"/missing", "/data"} {
		root := t.TempDir()
		if err := errors.Join(os.Mkdir(filepath.Join(root, "data"), 0o700), os.Chmod(root, 0o500)); err != nil {
			t.Fatal(err)
		}

		// In a user namespace, the child can change its root directory without being allowed to write everywhere.
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = []string{rootVariable + "=" + root, "TMPDIR=" + tmp}
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWUSER,
			UidMappings: []syscall.SysProcIDMap{{ContainerID: 1, HostID: os.Getuid(), Size: 1}},
			AmbientCaps: []uintptr{unix.CAP_SYS_CHROOT},
		}
		out, err := cmd.CombinedOutput()
		if err := errors.Join(err, os.Chmod(root, 0o700)); err != nil {
			t.Errorf("TMPDIR=%s: %v\n%s", tmp, err, out)
		}
	}
}

func eraseInRoot(t *testing.T, root string) {
	t.Helper()
	if err := errors.Join(syscall.Chroot(root), syscall.Chdir("/")); err != nil {
		t.Fatal(err)
	}
	s := openStore(t, Config{Path: "/data/journal.db"})
	token, text := claim(t, s), strings.Repeat("x", 1000)

	const events = 100
	for n := range uint64(events) {
		a := newAppend(token, "anna", n, text)
		a.Command = &journal.Command{ID: strings.Repeat("c", int(n)+1), Reply: []byte(text)}
		mustAppend(t, s, a)
	}

	erasure := newAppend(token, "anna", events, "erased")
	erasure.Snapshot, erasure.Forget, erasure.EraseReplies = &journal.Snapshot{Seq: events + 1, Payload: []byte("{}")}, true, true
	err := s.Append(t.Context(), []journal.Append{erasure})[0].Err
	if os.Getenv("TMPDIR") == "/data" {
		if err != nil {
			t.Errorf("got %v, want success", err)
		}
	} else if !errors.Is(err, journal.ErrUnavailable) || !strings.Contains(err.Error(), "set TMPDIR") {
		t.Errorf("got %v, want ErrUnavailable with the remedy", err)
	}
}
