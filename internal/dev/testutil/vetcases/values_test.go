package vetcases

import (
	"os"
	"regexp"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/vetcases/testdata/values"
	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
)

// The analyzer cannot import the run-time rules, so the same cases test both.
func TestAnalyzerAgreesWithTestKits(t *testing.T) {
	source, err := os.ReadFile("testdata/values/values.go")
	if err != nil {
		t.Fatal(err)
	}
	cases := regexp.MustCompile(`(?m)^\t\tsharding\.Query\(New\(\).*?(// want .*)?$`).FindAllSubmatch(source, -1)
	if len(cases) == 0 || len(cases) != len(values.Types) {
		t.Fatalf("got %d cases in the source, and %d types", len(cases), len(values.Types))
	}
	for i, typ := range values.Types {
		if err, reported := roundtrip.Serious(typ.Definition().Warnings), cases[i][1] != nil; reported != (err != nil) {
			t.Errorf("%s\nthe test kits report: %v", cases[i][0], err)
		}
	}
}
