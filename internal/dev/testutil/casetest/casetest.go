// Package casetest reads the decision tables that tests run row by row.
package casetest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
)

// Read decodes a table into a value: the file of that name in the directory that
// HOLDFAST_CASES names, for other rows of the same schema, or else in home. A
// table that is missing or malformed ends the test; whether it has rows is for
// the test to say.
func Read(tb testing.TB, home, file string, into any) {
	tb.Helper()
	dir := home
	if d := os.Getenv("HOLDFAST_CASES"); d != "" {
		dir = d
	}
	b, err := os.ReadFile(filepath.Join(dir, file))
	if err != nil {
		tb.Fatal(err)
	}
	if err := json.Unmarshal(b, into); err != nil {
		tb.Fatalf("%s: %v", file, err)
	}
}
