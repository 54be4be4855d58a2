package app

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// createDataDir creates the data directory if necessary. It will hold a token and keys, so a new directory is hidden
// from Git. An existing one is left alone, because it may contain the user's own files.
func createDataDir(dir string) error {
	_, err := os.Stat(filepath.Clean(dir))
	isNew := errors.Is(err, fs.ErrNotExist)
	if err := os.MkdirAll(dir, 0o750); err != nil || !isNew {
		return err
	}
	return os.WriteFile(filepath.Join(dir, ".gitignore"), []byte("*\n"), 0o644)
}
