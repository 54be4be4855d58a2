package main

import (
	"path/filepath"
	"testing"

	"golang.org/x/tools/go/analysis/analysistest"
)

// The cases are in the main module, so that they compile against the real library.
func TestCases(t *testing.T) {
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	var packages []string
	for _, name := range []string{"branches", "custom", "determinism", "escapes", "helpers", "retries", "state", "timeouts", "values", "waits"} {
		packages = append(packages, "./internal/dev/testutil/vetcases/testdata/"+name)
	}
	analysistest.Run(t, root, newAnalyzer(), packages...)
}
