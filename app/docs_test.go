package app

import (
	"flag"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/flagtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pagetest"
)

var update = flag.Bool("update", false, "write the tables of the manual")

// The table of commands omits the settings that serve also has.
func TestReferenceListsFlags(t *testing.T) {
	served := flagtest.Flags(t, &nodeFlags{})
	rows := [][]string{{"command", "what it does", "flags"}}
	for _, c := range (Program{}).commands() {
		var own []string
		for _, f := range flagtest.Flags(t, c.flags[0]) {
			if !slices.ContainsFunc(served, func(s flagtest.Flag) bool { return s.String() == f.String() }) {
				own = append(own, f.String())
			}
		}
		rows = append(rows, []string{pagetest.Code(c.name), c.help, strings.Join(own, " ")})
	}
	pagetest.Keep(t, "..", "reference/commands.md", "serve", flagtest.Table(served), *update)
	pagetest.Keep(t, "..", "reference/commands.md", "commands", pagetest.Table(rows...), *update)
}

// TestReferenceListsExitCodes compares the table in the reference with the codes.
func TestReferenceListsExitCodes(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/commands.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "\n## Exit codes\n")
	documented := map[int]bool{}
	for line := range strings.Lines(table) {
		if cells := strings.Split(line, "|"); len(cells) > 3 {
			for code := range strings.SplitSeq(cells[1], ",") {
				if n, err := strconv.Atoi(strings.TrimSpace(code)); err == nil {
					documented[n] = true
				}
			}
		}
	}

	codes := map[int]bool{0: true, exitFailure: true, exitUsage: true, coordinatedshutdown.ExitSecondInterrupt: true}
	for r := coordinatedshutdown.Requested; !strings.HasPrefix(r.String(), "reason-"); r++ {
		codes[r.ExitCode()] = true
	}
	if !maps.Equal(documented, codes) {
		t.Errorf("the page has %v, the programs end with %v", slices.Sorted(maps.Keys(documented)), slices.Sorted(maps.Keys(codes)))
	}
}
