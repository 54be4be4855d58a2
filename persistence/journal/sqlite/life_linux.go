package sqlite

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// lifeLocks has the locks of this process, by name. They are never released, because a node may still execute
// after its store was closed.
var lifeLocks = struct { //nolint:gochecknoglobals // the locks belong to the process
	sync.Mutex
	files map[string]*os.File
}{files: map[string]*os.File{}}

// lifeByte is the locked byte of the file. All processes share the lock. It belongs to the open file, so it
// is not released when a second descriptor, or a child's copy, is closed. It is separate from the gate's
// lock, which is on the whole file (flock).
const lifeByte = 0

// holdLifeLock gets the lock for this process, unless it already has it.
func holdLifeLock(path string) string {
	f, name, ok := lifeFile(path)
	if !ok {
		return ""
	}
	lifeLocks.Lock()
	defer lifeLocks.Unlock()
	if lifeLocks.files[name] != nil {
		_ = f.Close() // it has no lock
		return name
	}

	err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK, Start: lifeByte, Len: 1})
	// Some file systems report success without locking.
	if err != nil || !isLocked(path) {
		_ = f.Close() // it has no lock
		return ""
	}
	lifeLocks.files[name] = f
	return name
}

// hasProcessExited reports whether the file has the lock of that name, and no process holds it.
func hasProcessExited(path, name string) bool {
	f, have, ok := lifeFile(path)
	if !ok {
		return false
	}
	defer f.Close() //nolint:errcheck // only read
	return have == name && !isLockedByOther(f)
}

func isLocked(path string) bool {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return false
	}
	defer f.Close() //nolint:errcheck // only read
	return isLockedByOther(f)
}

// isLockedByOther reports whether another descriptor, in any process, has the lock. If that is unknown, it returns
// true.
func isLockedByOther(f *os.File) bool {
	l := unix.Flock_t{Type: unix.F_WRLCK, Start: lifeByte, Len: 1}
	err := unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &l)
	return err != nil || l.Type != unix.F_UNLCK
}

// hasConnections reports whether a SQLite connection is known to hold a lock on the file. It needs only read access.
func hasConnections(path string) bool {
	const sharedFirst, sharedSize = 1<<30 + 2, 510 // the bytes of SQLite's shared lock
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close() //nolint:errcheck // only read
	l := unix.Flock_t{Type: unix.F_WRLCK, Start: sharedFirst, Len: sharedSize}
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &l) == nil && l.Type != unix.F_UNLCK
}

// localDisks has the file systems whose locks are managed by this kernel, and on which a file has the same
// inode number for all processes. Network file systems and FUSE are excluded, and overlayfs, which may have a
// second file below.
var localDisks = map[int64]bool{ //nolint:gochecknoglobals // constant
	unix.EXT4_SUPER_MAGIC: true, unix.XFS_SUPER_MAGIC: true, unix.BTRFS_SUPER_MAGIC: true,
	unix.F2FS_SUPER_MAGIC: true, unix.TMPFS_MAGIC: true, 0x2fc12fc1: true, // ZFS
}

// lifeFile opens the file with the lock and returns the lock's name. The name has the running kernel and the
// file's inode. If the file is created again while a process holds the old lock, the new lock has another
// name.
func lifeFile(path string) (f *os.File, name string, ok bool) {
	boot, err := bootID()
	if err != nil {
		return nil, "", false
	}
	f, err = os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, "", false
	}
	var disk unix.Statfs_t
	var file unix.Stat_t
	if unix.Fstatfs(int(f.Fd()), &disk) != nil || !localDisks[int64(disk.Type)] || unix.Fstat(int(f.Fd()), &file) != nil { //nolint:unconvert // other on some processors
		_ = f.Close() // only read
		return nil, "", false
	}
	return f, fmt.Sprintf("%s/%d:%d", boot, file.Dev, file.Ino), true
}

// bootID identifies the running kernel. Two machines or virtual machines that share a file have different
// ids; containers of one machine have the same.
func bootID() (string, error) {
	f, err := os.Open("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", err
	}
	defer f.Close() //nolint:errcheck // only read
	text, err := io.ReadAll(io.LimitReader(f, 100))
	id := strings.TrimSpace(string(text))
	if err == nil && len(id) < 32 {
		err = fmt.Errorf("journal/sqlite: boot id %q", id)
	}
	return id, err
}
