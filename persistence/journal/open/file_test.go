package open_test

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// made opens a store by a text and returns the name of the one journal that is in the folder
// then.
func made(t *testing.T, dir, text string) string {
	t.Helper()
	s, err := open.Open(t.Context(), text, open.Config{Create: true})
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range files {
		if !strings.HasSuffix(f.Name(), ".gate") {
			names = append(names, f.Name())
		}
	}
	return strings.Join(names, "|")
}

// skipInvalidName skips a test whose file name the system does not allow.
func skipInvalidName(t *testing.T, name string) {
	t.Helper()
	if runtime.GOOS == "windows" && strings.ContainsAny(name, "?\r") {
		t.Skipf("Windows does not allow the file name %q", name)
	}
}

func TestFileURLResolvesToPath(t *testing.T) {
	slowtest.Skip(t)
	for text, want := range map[string]string{
		"bank.db":            "bank.db",
		"a%20b.db":           "a b.db",
		"a b.db":             "a b.db",
		"z%C3%BCrich.db":     "zürich.db",
		"zürich.db":          "zürich.db",
		"a%23b%3Fc%25d.db":   "a#b?c%d.db",
		"case#01.db":         "case#01.db",
		"100%.db":            "100%.db",
		"a.db?retention=72h": "a.db",
		"a+b.db":             "a+b.db",
		"from-a-file.db\r\n": "from-a-file.db",
	} {
		t.Run("", func(t *testing.T) {
			skipInvalidName(t, want)
			dir := t.TempDir()
			if got := made(t, dir, "sqlite://"+dir+"/"+text); got != want {
				t.Errorf("%q: got file %q, want %q", text, got, want)
			}
			t.Chdir(dir)
			if got := made(t, dir, "\ufeffsqlite://"+text); got != want {
				t.Errorf("%q, relative: got files %q, want only %q", text, got, want)
			}
		})
	}
}

// The first releases took the text as it was for the path.
func TestFileNameResemblingEscapeIsFound(t *testing.T) {
	for _, name := range []string{"a%20b.db", "bank.db?mode=rwc", "bank.db\r"} {
		t.Run("", func(t *testing.T) {
			skipInvalidName(t, name)
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			if got := made(t, dir, "sqlite://"+dir+"/"+name); got != name {
				t.Errorf("got files %q, want only %q", got, name)
			}
		})
	}

	dir := filepath.Join(t.TempDir(), "a%20b")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if got := made(t, dir, "sqlite://"+dir+"/bank.db"); got != "bank.db" {
		t.Errorf("in such a folder: got files %q, want bank.db", got)
	}
}

func TestTheURLOfAFileNamesIt(t *testing.T) {
	for _, name := range []string{"a b.db", "a%20b.db", "a?b#c.db", "100%.db", "Zoë #1.db"} {
		t.Run("", func(t *testing.T) {
			skipInvalidName(t, name)
			dir := t.TempDir()
			if got := made(t, dir, open.FileURL(filepath.Join(dir, name))); got != name {
				t.Errorf("got file %q, want %q", got, name)
			}
		})
	}
}

func TestFileURLRejectsParameters(t *testing.T) {
	dir := t.TempDir()
	for _, text := range []string{"sqlite://" + dir + "/bank.db?mode=rwc", "sqlite://" + dir + "/%00"} {
		if _, err := open.Open(t.Context(), text, open.Config{Create: true}); !errors.Is(err, open.ErrURL) {
			t.Errorf("%q: got %v, want ErrURL", text, err)
		}
	}
}
