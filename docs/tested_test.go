package docs_test

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// declared are the tests of this module.
func declared(t *testing.T) map[string]bool {
	t.Helper()
	begins := regexp.MustCompile(`(?m)^func (Test[A-Za-z0-9_]+)\(`)
	exist := map[string]bool{}
	root := os.DirFS("..")
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && len(name) > 1 && strings.HasPrefix(d.Name(), "."):
			return fs.SkipDir
		case d.IsDir() || !strings.HasSuffix(name, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(root, name)
		for _, m := range begins.FindAllSubmatch(source, -1) {
			exist[string(m[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return exist
}

// A page that says what is tested is worth nothing when the tests are gone.
func TestDocumentedTestsExist(t *testing.T) {
	page, err := os.ReadFile("reference/tested.md")
	if err != nil {
		t.Fatal(err)
	}
	exist := declared(t)
	named := regexp.MustCompile("`(Test[A-Za-z0-9_]+)`").FindAllStringSubmatch(string(page), -1)
	if len(named) < 40 {
		t.Errorf("got %d tests on the page, want one for nearly each row", len(named))
	}
	for _, m := range named {
		if !exist[m[1]] {
			t.Errorf("there is no test %s", m[1])
		}
	}
}
