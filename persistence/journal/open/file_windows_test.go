package open_test

import (
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

// Every form of a Windows path opens the same journal, for writing and for reading, and a view next to it.
func TestWindowsPaths(t *testing.T) {
	share := func(path string) string { return `\\localhost\` + path[:1] + "$" + path[2:] }
	for name, format := range map[string]func(path string) string{
		"FileURL":       open.FileURL,
		"backslashes":   func(path string) string { return "sqlite://" + path },
		"three slashes": func(path string) string { return "sqlite:///" + filepath.ToSlash(path) },
		"escaped": func(path string) string {
			return (&url.URL{Scheme: "sqlite", Path: "/" + filepath.ToSlash(path), RawQuery: "retention=72h"}).String()
		},
		"relative":        func(path string) string { return `sqlite://.\` + filepath.Base(path) },
		"without a drive": func(path string) string { return open.FileURL(path[2:]) },
		"extended length": func(path string) string { return open.FileURL(`\\?\` + path) },
		"UNC":             func(path string) string { return open.FileURL(share(path)) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "Zoë #1 100%")
			if err := os.Mkdir(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			if _, err := os.Stat(share(dir)); name == "UNC" && err != nil {
				t.Skipf("the drive is not shared: %v", err)
			}
			t.Chdir(dir)

			text := format(filepath.Join(dir, "bank.db"))
			if got := made(t, dir, text); got != "bank.db" {
				t.Fatalf("%s: got files %q, want bank.db", text, got)
			}

			reader, err := open.ForReading(t.Context(), text)
			if err == nil {
				err = reader.Close()
			}
			if err != nil {
				t.Errorf("reading %s: %v", text, err)
			}

			path, _ := open.File(text)
			view, err := sqlite.OpenView(t.Context(), path+".views")
			if err == nil {
				err = view.Close()
			}
			if err != nil {
				t.Errorf("view of %s: %v", text, err)
			}
		})
	}
}
