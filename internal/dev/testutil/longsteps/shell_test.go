package main

import (
	"fmt"
	"go/build/constraint"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	// function matches a shell function that has either one line, or its closing bracket at the start of a line.
	function = regexp.MustCompile(`(?m)^([\w-]+)\(\) (?:\{ .*\}$|[{(]\n(?s:.*?)^[})].*)`)
	comment  = regexp.MustCompile(`(?m)^\s*#.*\n`)
	name     = regexp.MustCompile(`[\w-]+`)
	// testCommand matches the arguments of a go test command, up to the first operator or comment.
	testCommand = regexp.MustCompile(`\bgo test((?: +(?:'[^'\n]*'|"[^"\n]*"|[^\s'"|&>;#])+)+)`)
	argument    = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s'"])+`)
	taggedCall  = regexp.MustCompile(`(?m)^\s*tagged (\w+)`)
)

// script holds the text of shell functions by name, without comment lines.
type script map[string]string

// loadScript returns the functions of the files that .ci/run sources.
func loadScript(tree fs.FS) (script, error) {
	files, err := fs.Glob(tree, ".ci/*.sh")
	if err != nil {
		return nil, err
	}
	all := script{}
	for _, file := range files {
		text, err := fs.ReadFile(tree, file)
		if err != nil {
			return nil, err
		}
		for _, m := range function.FindAllStringSubmatch(string(text), -1) {
			all[m[1]] = comment.ReplaceAllString(m[0], "")
		}
	}
	return all, nil
}

// functionsOf returns the function of a step, and all functions that it mentions directly or indirectly.
func (s script) functionsOf(step string) (script, error) {
	if s["step_"+step] == "" {
		return nil, fmt.Errorf("no file in .ci defines step_%s", step)
	}
	used := script{}
	for queue := []string{"step_" + step}; len(queue) > 0; queue = queue[1:] {
		f := queue[0]
		if s[f] == "" || used[f] != "" {
			continue
		}
		used[f] = s[f]
		queue = append(queue, name.FindAllString(s[f], -1)...)
	}
	return used, nil
}

// testRun is a command that runs tests.
type testRun struct {
	// dir is the directory of the module, from the flag -C.
	dir       string
	tags      []string
	run, skip string
	// packages is empty if the script computes them.
	packages []string
	// onlyTagged is set for the function tagged, which runs the files that need its tag, in any package.
	onlyTagged bool
}

// testRuns returns the commands of s that run tests.
func (s script) testRuns() (runs []testRun) {
	for f, text := range s {
		if f == "tagged" {
			continue
		}
		for _, m := range taggedCall.FindAllStringSubmatch(text, -1) {
			runs = append(runs, testRun{tags: m[1:], onlyTagged: true})
		}
		for _, m := range testCommand.FindAllStringSubmatch(text, -1) {
			runs = append(runs, parseTestRun(argument.FindAllString(m[1], -1)))
		}
	}
	return runs
}

func parseTestRun(args []string) (r testRun) {
	previous := ""
	for _, arg := range args {
		value := strings.Trim(arg, `'"`)
		switch {
		case previous == "-C":
			r.dir = value
		case previous == "-tags":
			r.tags = strings.Split(value, ",")
		case previous == "-run":
			r.run = value
		case previous == "-skip":
			r.skip = value
		case strings.HasPrefix(arg, "./"):
			r.packages = append(r.packages, path.Join(r.dir, arg))
		}
		previous = arg
	}
	return r
}

// testFile is a file with tests.
type testFile struct {
	dir string
	// needs is the build constraint, or nil.
	needs constraint.Expr
}

func parseTestFile(file string, text []byte) (testFile, error) {
	f := testFile{dir: path.Dir(file)}
	line, _, _ := strings.Cut(string(text), "\n")
	if !constraint.IsGoBuild(line) {
		return f, nil
	}
	var err error
	f.needs, err = constraint.Parse(line)
	return f, err
}

// builds reports whether f is compiled on the machines of CI with the given tags.
func (f testFile) builds(tags ...string) bool {
	tags = slices.Concat(tags, []string{"linux", "unix", "amd64", "go1.27", "goexperiment.jsonv2"}) // see the step toolchain-all
	return f.needs == nil || f.needs.Eval(func(tag string) bool { return slices.Contains(tags, tag) })
}

// selects reports whether r certainly compiles f, and may run its tests.
func (r testRun) selects(f testFile) bool {
	if r.onlyTagged {
		return f.builds(r.tags...) && !f.builds()
	}
	return f.builds(r.tags...) && slices.ContainsFunc(r.packages, func(pattern string) bool {
		parent, recursive := strings.CutSuffix(pattern, "...")
		return pattern == f.dir || (recursive && strings.HasPrefix(f.dir+"/", parent))
	})
}
