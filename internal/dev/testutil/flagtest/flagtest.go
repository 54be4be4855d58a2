// Package flagtest reads the flags of a program from the struct tags that go-arg
// reads, for tests that compare them with the reference. Each flag and
// environment variable must be named in its tag, not by its field.
package flagtest

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/pagetest"
)

// Flag is one of a command's.
type Flag struct {
	// Name begins with --.
	Name string
	// Env and Default are "" when there is none.
	Env, Default string
	// Help is what --help says of it.
	Help string
}

// Flags returns the flags of a pointer to a struct, in the order of its fields.
func Flags(tb testing.TB, of any) []Flag {
	tb.Helper()
	return flags(tb, reflect.TypeOf(of).Elem())
}

func flags(tb testing.TB, in reflect.Type) []Flag {
	tb.Helper()
	var out []Flag
	for field := range in.Fields() {
		if field.Anonymous {
			out = append(out, flags(tb, field.Type)...)
			continue
		}
		if !field.IsExported() { // the parser ignores it too
			continue
		}

		f := Flag{Default: field.Tag.Get("default"), Help: field.Tag.Get("help")}
		name := "" // or what stands for it
		for part := range strings.SplitSeq(field.Tag.Get("arg"), ",") {
			key, value, _ := strings.Cut(part, ":")
			switch {
			case key == "positional":
				name = field.Tag.Get("placeholder")
			case strings.HasPrefix(key, "--"):
				name, f.Name = key, strings.TrimPrefix(part, "--")
			case key == "env":
				f.Env = value
			}
		}

		if name == "" || field.Tag.Get("help") == "" {
			tb.Errorf("%s.%s must have a name and a help in its tags", in.Name(), field.Name)
		}
		if f.Name != "" {
			f.Name = "--" + f.Name
			out = append(out, f)
		}
	}
	return out
}

// Table describes flags for the manual, one a row.
func Table(flags []Flag) string {
	rows := [][]string{{"flag and variable", "meaning"}}
	for _, f := range flags {
		meaning := f.Help
		if f.Default != "" {
			meaning += " Default: " + pagetest.Code(f.Default) + "."
		}
		rows = append(rows, []string{f.String(), meaning})
	}
	return pagetest.Table(rows...)
}

// String names the flag and its variable.
func (f Flag) String() string {
	return strings.TrimSpace(pagetest.Code(f.Name) + " " + pagetest.Code(f.Env))
}

// CheckVariables fails if a program rejects a variable of this project as a misspelled setting.
// root is the directory of the module, and run executes a command line and returns its output.
func CheckVariables(t *testing.T, root string, run func(args ...string) string) {
	t.Helper()
	names := variables(t, root)
	if len(names) < 50 {
		t.Errorf("got %d variables, want all", len(names))
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) { // one at a time, because setting the correct name excuses a similar one
			t.Setenv(name, "1")
			misspelled := name == "HOLDFAST_REQEST_TIMEOUT" // on purpose, in tests
			out := run("healthcheck", "--addr=invalid")
			if strings.Contains(out, "did you mean") && !misspelled {
				t.Error(out)
			}
		})
	}
}

// variables returns the HOLDFAST_ variables that the module's files mention.
func variables(tb testing.TB, root string) []string {
	tb.Helper()
	name := regexp.MustCompile(`HOLDFAST_[A-Z0-9_]*[A-Z0-9]`)
	found := map[string]bool{}
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && ((strings.HasPrefix(d.Name(), ".") && d.Name() != ".ci") || d.Name() == "testdata"):
			return fs.SkipDir
		case !d.Type().IsRegular() || !slices.Contains([]string{".go", ".sh", ".yaml", ".yml", ".md"}, filepath.Ext(path)):
			return nil
		}
		text, err := os.ReadFile(filepath.Join(root, path))
		for _, n := range name.FindAllString(string(text), -1) {
			found[n] = true
		}
		return err
	})
	if err != nil {
		tb.Fatal(err)
	}
	return slices.Sorted(maps.Keys(found))
}
