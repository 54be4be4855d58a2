package sqlite

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

func TestWritesFailAfterFileIsLost(t *testing.T) {
	for name, lose := range map[string]func(path string) error{
		"journal deleted":  os.Remove,
		"log deleted":      func(path string) error { return os.Remove(path + "-wal") },
		"journal replaced": func(path string) error { return errors.Join(os.Remove(path), os.WriteFile(path, nil, 0o600)) },
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "journal.db")
			s := openStore(t, Config{Path: path})
			token := claim(t, s)
			if err := lose(path); err != nil {
				t.Fatal(err)
			}

			for _, want := range []error{journal.ErrUnknown, journal.ErrUnavailable} {
				if got := s.Append(t.Context(), []journal.Append{newAppend(token, "a", 0, "1")})[0].Err; !errors.Is(got, want) {
					t.Errorf("got %v, want %v", got, want)
				}
			}
		})
	}
}

func TestNewFilesArePrivate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal.db")
	s := openStore(t, Config{Path: path})
	claim(t, s)
	if err := s.Backup(t.Context(), path+".backup"); err != nil {
		t.Fatal(err)
	}

	for _, suffix := range []string{"", "-wal", "-shm", ".backup"} {
		info, err := os.Stat(path + suffix)
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode().Perm()&0o007 != 0 {
			t.Errorf("%s: got the mode %v, want no access for other users", info.Name(), info.Mode())
		}
	}
}
