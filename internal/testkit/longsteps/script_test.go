package main

import (
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// Every test must run in a required step, or in a long step of the release gate.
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
		if !s.Weekly {
			runs = append(runs, own.testRuns()...)
		}
	}

	declaration := regexp.MustCompile(`(?m)^func (Test\w*)\(\w+ \*testing\.T\)`)
	for _, file := range slices.DeleteFunc(goFiles(t), func(file string) bool { return !isTest(file) }) {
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

// A step that seems to compute its packages is repeated after every change to a test. That also happens by
// accident, if one of its messages contains the name of such a function.
func TestStepsWithComputedPackages(t *testing.T) {
	all, err := loadScript(module)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for f := range all {
		if step, ok := strings.CutPrefix(f, "step_"); ok {
			own, _ := all.functionsOf(step) // it exists
			if slices.ContainsFunc(own.testRuns(), testRun.computesPackages) {
				got = append(got, step)
			}
		}
	}

	slices.Sort(got)
	if !slices.Equal(got, []string{"fuzz", "race", "race-all", "race-full", "repeat"}) {
		t.Errorf("these steps depend on all tests: %v", got)
	}
}

// A change repeats exactly the steps that depend on it.
func TestInputsOfSteps(t *testing.T) {
	const functions = `
step_test() {
	go test ./...
}

step_lab() {
	# A comment is not an input.
	helper
	go test -tags lab -run 'A|B' ./lab | filter
}

helper() { echo one; }

step_browser() {
	tagged browser
}

step_chaos() (
	go run ./chaos
)
`
	steps := []step{{Name: "test"}, {Name: "lab"}, {Name: "browser"}, {Name: "chaos", CodeOnly: true}}
	before := map[string]string{
		".ci/steps.sh": functions, "README.md": "", "core/a.go": "", "core/a_test.go": "",
		"lab/a_test.go": "//go:build lab\n", "lab/helper_test.go": "", "lab/sub/a_test.go": "", "page/a_test.go": "//go:build browser\n",
	}
	hash := func(files map[string]string, s step) string {
		tree := fstest.MapFS{}
		for file, text := range files {
			tree[file] = &fstest.MapFile{Data: []byte(text)}
		}
		sum, err := hashInputs(tree, slices.Sorted(maps.Keys(files)), s)
		if err != nil {
			t.Fatal(err)
		}
		return sum
	}
	for _, tt := range []struct{ file, text, want string }{
		{"core/a.go", "changed", "test lab browser chaos"},
		{"core/new.go", "", "test lab browser chaos"},
		{"core/testdata/a_test.go", "", "test lab browser chaos"},
		{"README.md", "changed", "test lab browser"},
		{"core/a_test.go", "changed", "test"},
		{"lab/helper_test.go", "changed", "test lab"},
		{"lab/sub/a_test.go", "changed", "test lab"},
		{"page/a_test.go", "//go:build browser\nchanged", "test browser"},
		{".ci/steps.sh", strings.Replace(functions, "echo one", "echo two", 1), "test lab"},
		{".ci/steps.sh", strings.Replace(functions, "A comment", "This comment", 1), "test"},
	} {
		after := maps.Clone(before)
		after[tt.file] = tt.text
		var got []string
		for _, s := range steps {
			if hash(before, s) != hash(after, s) {
				got = append(got, s.Name)
			}
		}
		if !slices.Equal(got, strings.Fields(tt.want)) {
			t.Errorf("a change to %s repeats %v, want %s", tt.file, got, tt.want)
		}
	}
}
