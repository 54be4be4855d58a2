package pagetest_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/pagetest"
)

// failures are the errors of a test that is expected to fail.
type failures struct {
	testing.TB

	n int
}

func (f *failures) Helper()               {}
func (f *failures) Errorf(string, ...any) { f.n++ }

func TestStalePartFailsUntilUpdated(t *testing.T) {
	root := t.TempDir()
	file := filepath.Join(root, "docs", "page.md")
	if err := os.Mkdir(filepath.Dir(file), 0o700); err != nil {
		t.Fatal(err)
	}

	const before, after = "text\n<!-- a: begin -->\n\n", "\n<!-- a: end -->\nmore\n"
	if err := os.WriteFile(file, []byte(before+"old"+after), 0o600); err != nil {
		t.Fatal(err)
	}
	table := pagetest.Table([]string{"name"}, []string{pagetest.Code("a|b")})
	for _, step := range []struct {
		part   string
		update bool
		want   int
	}{{"a", false, 1}, {"b", true, 1}, {"a", true, 0}, {"a", false, 0}} {
		f := &failures{TB: t}
		pagetest.Keep(f, root, "page.md", step.part, table, step.update)
		if f.n != step.want {
			t.Errorf("%+v: got %d failures", step, f.n)
		}
	}

	got, err := os.ReadFile(file)
	if want := before + "|name|\n|---|\n|`a\\|b`|\n" + after; err != nil || string(got) != want {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}
