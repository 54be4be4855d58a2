//go:build system || compat || record

package compat

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

const root = "../../.."

// release is a folder of testdata.
type release string

func (r release) path(name string) string { return filepath.Join("testdata", string(r), name) }

// forEachRelease runs a test for every release side by side.
func forEachRelease(t *testing.T, test func(t *testing.T, r release)) {
	t.Helper()
	folders, err := os.ReadDir("testdata")
	if err != nil || len(folders) == 0 {
		t.Fatalf("got %d releases, %v", len(folders), err)
	}
	for _, f := range folders {
		t.Run(f.Name(), func(t *testing.T) {
			t.Parallel()
			test(t, release(f.Name()))
		})
	}
}

// dependOnSources reads all sources, so that the go command does not show the result of
// older ones from its cache: it does not know what these tests have it build.
func dependOnSources(t *testing.T) {
	t.Helper()
	if err := readSources(); err != nil {
		t.Fatalf("reading the sources: %v", err)
	}
}

// readSources is what takes long of that, and enough once.
var readSources = sync.OnceValue(func() error {
	return filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != root && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata"):
			return fs.SkipDir
		case d.IsDir() || !slices.Contains([]string{".go", ".mod", ".json", ".html", ".js", ".css"}, filepath.Ext(path)):
			return nil
		}
		_, err = os.ReadFile(path)
		return err
	})
})
