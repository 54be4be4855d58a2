package deployfiles

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Write writes files below dir and returns the paths of those that it created or replaced.
// Existing files with Keep are never replaced. If other files exist with different contents and force is not
// set, it writes nothing and returns an error.
func Write(dir string, files []File, force bool) (written []string, err error) {
	var pending []File
	var conflicts []string
	for _, f := range files {
		old, err := os.ReadFile(filepath.Join(dir, f.Path))
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		case f.Keep || string(old) == f.Text:
			continue
		case !force:
			conflicts = append(conflicts, f.Path)
		}
		pending = append(pending, f)
	}

	if len(conflicts) > 0 {
		return nil, fmt.Errorf("nothing was written, because these files in %s have different contents (--force replaces them): %s", dir, strings.Join(conflicts, ", "))
	}
	for _, f := range pending {
		name := filepath.Join(dir, f.Path)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return written, err
		}
		if err := os.WriteFile(name, []byte(f.Text), f.Mode); err != nil {
			return written, err
		}
		written = append(written, f.Path)
	}
	return written, nil
}
