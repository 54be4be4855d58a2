package archtest

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"testing/fstest"
)

// TestNumbersOfGuaranteesRise keeps references to them unambiguous.
func TestNumbersOfGuaranteesRise(t *testing.T) {
	problems, err := checkNumbers(os.DirFS("../../.."))
	if err != nil {
		t.Fatalf("reading the module: %v", err)
	}
	for _, p := range problems {
		t.Error(p)
	}
}

func TestDuplicateListNumberIsFound(t *testing.T) {
	problems, err := checkNumbers(fstest.MapFS{
		"a/doc.go": {Data: []byte("//  1. It holds.\n//     Always.\n//\n//  2. It rises.\n//\n// Another list:\n//\n//  1. Yes.\npackage a")},
		"b/doc.go": {Data: []byte("//  1. It holds.\n//  2. It rises.\n//  2. It falls.\n//  4. It rests.\npackage b")},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"b/doc.go: got number 2 after 2", "b/doc.go: got number 4 after 2"}
	if !slices.Equal(problems, want) {
		t.Errorf("got %q, want %q", problems, want)
	}
}

// checkNumbers returns the numbers in lists of doc.go files that do not follow the one before.
func checkNumbers(tree fs.FS) (problems []string, err error) {
	numbered := regexp.MustCompile(`(?m)^//\s+([0-9]+)\. `)
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || path.Base(name) != "doc.go" {
			return err
		}
		text, err := fs.ReadFile(tree, name)
		last := 0
		for _, m := range numbered.FindAllSubmatch(text, -1) {
			n, err := strconv.Atoi(string(m[1]))
			if err != nil {
				return err
			}
			if n != 1 && n != last+1 {
				problems = append(problems, fmt.Sprintf("%s: got number %d after %d", name, n, last))
			}
			last = n
		}
		return err
	})
	return problems, err
}
