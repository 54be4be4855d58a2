// Package pagetest checks and updates the generated sections of the manual. Two comments delimit each
// section:
//
//	<!-- commands: begin -->
//	<!-- commands: end -->
package pagetest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Keep fails unless a part of a page is what the code says; with update it writes it there. The
// page is named by its path below docs, root is the folder of the module.
func Keep(tb testing.TB, root, page, part, want string, update bool) {
	tb.Helper()
	file := filepath.Join(root, "docs", page)
	text, err := os.ReadFile(file)
	if err != nil {
		tb.Fatal(err)
	}

	begin, end := "<!-- "+part+": begin -->\n", "<!-- "+part+": end -->"
	want = "\n" + want + "\n"
	before, rest, ok := strings.Cut(string(text), begin)
	got, after, closed := strings.Cut(rest, end)
	switch {
	case !ok || !closed:
		tb.Errorf("%s has no part %s", page, part)
	case got == want:
	case update:
		if err := os.WriteFile(file, []byte(before+begin+want+end+after), 0o600); err != nil {
			tb.Fatal(err)
		}
	default:
		tb.Errorf("%s: the part %s is not what the code says: run this test with -update", page, part)
	}
}

// Table returns a table of Markdown, of which the first row is the heading.
func Table(rows ...[]string) string {
	var b strings.Builder
	for i, row := range rows {
		for _, cell := range row {
			b.WriteString("|" + strings.ReplaceAll(cell, "|", `\|`))
		}
		b.WriteString("|\n")
		if i == 0 {
			b.WriteString(strings.Repeat("|---", len(row)) + "|\n")
		}
	}
	return b.String()
}

// Code marks a text as code, unless it is empty.
func Code(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}
