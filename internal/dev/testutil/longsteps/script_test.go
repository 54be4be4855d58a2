package main

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Every test must run in a required or long step.
func TestEveryTestRunsInSomeStep(t *testing.T) {
	exempt := map[string]string{
		"TestRecord": "it writes the records of a release; see CONTRIBUTING.md",
	}
	all, err := loadScript(module)
	if err != nil {
		t.Fatal(err)
	}

	steps := mustLoad(t)
	var runs []testRun
	for _, s := range slices.Concat(steps.Required, steps.Steps) {
		own, err := all.functionsOf(s.Name)
		if err != nil {
			t.Fatal(err)
		}
		if s.Name != "dependencies" { // it runs only the short tests, in another module graph
			runs = append(runs, own.testRuns()...)
		}
	}

	declaration := regexp.MustCompile(`(?m)^func (Test\w*)\(\w+ \*testing\.T\)`)
	for _, file := range slices.DeleteFunc(goFiles(t), func(file string) bool { return !strings.HasSuffix(file, "_test.go") }) {
		text := read(t, file)
		f, err := parseTestFile(file, []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range declaration.FindAllStringSubmatch(text, -1) {
			if test := m[1]; exempt[test] == "" && !slices.ContainsFunc(runs, func(r testRun) bool { return runsTest(r, f, test) }) {
				t.Errorf("%s: no step runs %s", file, test)
			}
		}
	}
}

func runsTest(r testRun, f testFile, test string) bool {
	matches := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(test) }
	// A pattern such as ./... does not extend into other modules.
	if dir := moduleOf(f.dir); dir != "" && !slices.ContainsFunc(r.packages, func(p string) bool { return strings.HasPrefix(p, dir) }) {
		return false
	}
	return r.selects(f) && matches(r.run) && (r.skip == "" || !matches(r.skip))
}

// moduleOf returns the nested module that contains a directory, or "" for the main module.
func moduleOf(dir string) string {
	for ; dir != "."; dir = path.Dir(dir) {
		if _, err := fs.Stat(module, dir+"/go.mod"); err == nil {
			return dir
		}
	}
	return ""
}

// The release check consists of these steps, and runs every step that they include.
func TestReleaseCheck(t *testing.T) {
	all, err := loadScript(module)
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	for _, s := range mustLoad(t).Steps {
		if s.Release {
			got = append(got, s.Name)
		}
		for _, part := range s.Includes {
			if !strings.Contains(all["step_"+s.Name], "step_"+part) && !strings.Contains(all["step_"+part], "step_"+s.Name) {
				t.Errorf("%s is neither a part of %s nor another name for it", part, s.Name)
			}
		}
	}

	if want := "toolchain-all system compat histories race-all stores deploy ecs ecs-chaos memory chaos"; strings.Join(got, " ") != want {
		t.Errorf("got the steps %v, want %s", got, want)
	}
}
