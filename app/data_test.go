package app

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast"
)

func TestOnlyNewDataDirectoryIsIgnored(t *testing.T) {
	for command, openData := range map[string]func(dir Path) error{
		"dev": func(dir Path) error {
			unlock, err := (&devFlags{Data: dir}).openData()
			if err == nil {
				unlock()
			}
			return err
		},
		"serve": func(dir Path) error {
			env := &Env{Config: &holdfast.Config{}}
			if err := (&nodeFlags{Data: dir}).openJournal(t.Context(), env, "journal"); err != nil {
				return err
			}
			return env.close()
		},
	} {
		for dir, want := range map[string]string{t.TempDir(): "", filepath.Join(t.TempDir(), "new", "data"): "*\n"} {
			if err := openData(Path(dir)); err != nil {
				t.Fatal(err)
			}
			if got, err := os.ReadFile(filepath.Join(dir, ".gitignore")); string(got) != want {
				t.Errorf("%s in %s: got the .gitignore %q, %v, want %q", command, dir, got, err, want)
			}
		}
	}
}
