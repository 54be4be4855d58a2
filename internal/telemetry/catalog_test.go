package telemetry_test

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/pagetest"
	"github.com/holdfast-go/holdfast/internal/telemetry"
)

var update = flag.Bool("update", false, "write the table of the manual")

func TestReferenceListsCatalog(t *testing.T) {
	rows := [][]string{{"OpenTelemetry", "Prometheus", "attributes", "meaning"}}
	for _, m := range telemetry.Catalog() {
		attributes := slices.Clone(m.Attributes)
		for i, a := range attributes {
			attributes[i] = pagetest.Code(a)
		}
		meaning, _, _ := strings.Cut(m.Help, ". ")
		// The spaces are as in earlier releases, because programs read these columns.
		rows = append(rows, []string{" " + pagetest.Code(m.Name) + " ", " " + pagetest.Code(m.Prometheus()) + " ", strings.Join(attributes, " "), strings.TrimSuffix(meaning, ".")})
	}
	pagetest.Keep(t, "../..", "reference/metrics.md", "metrics", pagetest.Table(rows...), *update)
}
