package sqlite

import (
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// TestOtherOpenersLoseNoWrites kills a node after its program opened
// the journal by other names and copied the file, and after another process had it open.
func TestOtherOpenersLoseNoWrites(t *testing.T) {
	if path := os.Getenv(nodeEnv); path != "" {
		s := openStore(t, Config{Path: path})
		dir := t.TempDir()
		for _, link := range []func(string, string) error{os.Symlink, os.Link} {
			other := filepath.Join(dir, "other.db")
			if err := link(path, other); err != nil {
				t.Fatal(err)
			}
			if err := openStore(t, Config{Path: other}).Close(); err != nil {
				t.Fatal(err)
			}
			if err := os.Remove(other); err != nil {
				t.Fatal(err)
			}
		}

		if _, err := os.ReadFile(path); err != nil { // as a page that offers it does
			t.Fatal(err)
		}
		serveNode(t, s)
		return
	}

	dir := t.TempDir()
	path := filepath.Join(dir, "journal.db")
	n := startNode(t, path)
	n.append(t)
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}

	_, err = db.ExecContext(t.Context(), "VACUUM INTO '"+dir+"/copy'")
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	n.append(t)
	if soleUser(t, path) {
		t.Error("another process may take itself for the last one")
		removeLog(t, path)
	}

	n.append(t)
	n.kill()
	if got := length(t, openStore(t, Config{Path: path}), "a"); got != 3 {
		t.Errorf("after the kill: got %d events, want the 3 that were acknowledged", got)
	}
	if got := length(t, openStore(t, Config{Path: filepath.Join(dir, "copy")}), "a"); got != 1 {
		t.Errorf("in the copy: got %d events, want 1", got)
	}
}

// soleUser asks what the command sqlite3 of Debian 12 asks when it ends: whether it can
// lock the whole file. If so it deletes the log, as removeLog does.
func soleUser(t *testing.T, path string) bool {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close() //nolint:errcheck // only locked
	const sharedFirst, sharedSize = 0x40000002, 510
	err = syscall.FcntlFlock(f.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_WRLCK, Start: sharedFirst, Len: sharedSize})
	if err != nil && !errors.Is(err, syscall.EAGAIN) && !errors.Is(err, syscall.EACCES) {
		t.Fatal(err)
	}
	return err == nil
}

func removeLog(t *testing.T, path string) {
	t.Helper()
	if err := errors.Join(os.Remove(path+"-wal"), os.Remove(path+"-shm")); err != nil {
		t.Fatal(err)
	}
}
