package persistencetest_test

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/persistencetest"
)

// TestFindDuringCheckpoint empties the write-ahead log while Find reads the database file, as a
// checkpoint may. The database file is a named pipe, so that the test knows when it is read.
func TestFindDuringCheckpoint(t *testing.T) {
	const address = "eve@example.com"
	db := filepath.Join(t.TempDir(), "view.db")
	if err := errors.Join(syscall.Mkfifo(db, 0o600), os.WriteFile(db+"-wal", []byte(address), 0o600)); err != nil {
		t.Fatal(err)
	}

	done := make(chan error, 1)
	go func() {
		pipe, err := os.OpenFile(db, os.O_WRONLY, 0) // blocks until Find opens it
		if err == nil {
			err = errors.Join(os.Truncate(db+"-wal", 0), pipe.Close())
		}
		done <- err
	}()
	if found := persistencetest.Find(t, address, db+"*"); len(found) != 1 {
		t.Errorf("Find = %q, want the write-ahead log", found)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}
