package docs_test

import (
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/sharding"
)

// The table of errors has one row for each code, which agrees with Code.MayHaveRun.
func TestErrorCodesTable(t *testing.T) {
	source, err := os.ReadFile("../sharding/errors.go")
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]bool{}
	for _, m := range regexp.MustCompile(`\w\s+Code = "([^"]+)"`).FindAllStringSubmatch(string(source), -1) {
		want[m[1]] = sharding.Code(m[1]).MayHaveRun()
	}

	page, err := os.ReadFile("reference/limits-and-errors.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Errors\n")
	rows := regexp.MustCompile("(?m)^\\| `([^`]+)` \\| (yes|no) \\|").FindAllStringSubmatch(section, -1)
	got := map[string]bool{}
	for _, row := range rows {
		got[row[1]] = row[2] == "yes"
	}
	if len(rows) == 0 || len(rows) != len(want) || !maps.Equal(got, want) {
		t.Errorf("got %d rows with\n%v, want\n%v", len(rows), got, want)
	}
}
