package main

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

var module = os.DirFS("../../../..")

func mustLoad(t *testing.T) *table {
	t.Helper()
	steps, err := loadTable(module)
	if err != nil {
		t.Fatal(err)
	}
	return steps
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(module, name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// goFiles returns the Go files of all packages.
func goFiles(t *testing.T) (files []string) {
	t.Helper()
	err := fs.WalkDir(module, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (d.Name() == "testdata" || strings.HasPrefix(d.Name(), ".")):
			return fs.SkipDir
		case path.Ext(name) == ".go":
			files = append(files, name)
		}
		return nil
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("got %d files, %v", len(files), err)
	}
	return files
}

// scripts returns the text of all files that define steps.
func scripts(t *testing.T) string {
	t.Helper()
	names, err := fs.Glob(module, ".ci/*.sh")
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for _, name := range names {
		all.WriteString(read(t, name))
	}
	return all.String()
}

func TestEveryPackageIsCovered(t *testing.T) {
	rules := slices.DeleteFunc(mustLoad(t).Rules, func(r rule) bool { return r.IfPackageHas != nil })
	reported := map[string]bool{}
	for _, file := range goFiles(t) {
		covered := slices.ContainsFunc(rules, func(r rule) bool {
			return slices.ContainsFunc(r.Paths, func(pattern string) bool { return matches(pattern, file) })
		})
		if dir := path.Dir(file); !covered && !reported[dir] {
			reported[dir] = true
			t.Errorf("package %s needs a rule in %s, with steps or an exemption", dir, tableFile)
		}
	}

	for _, r := range rules {
		for _, pattern := range r.Paths {
			if _, err := fs.Stat(module, strings.TrimSuffix(pattern, "/**")); err != nil {
				t.Errorf("%s has a path that does not exist: %v", tableFile, err)
			}
		}
	}
}

func names(steps []step) (all []string) {
	for _, s := range steps {
		all = append(all, s.Name)
	}
	return all
}

// Each step of .ci/run is either required or scheduled. Unless it is weekly, a scheduled step also needs a rule.
func TestEveryStepHasTrigger(t *testing.T) {
	long := mustLoad(t)
	quick := regexp.MustCompile(`(?m)^quick=\((.*)\)$`).FindStringSubmatch(read(t, ".ci/run"))
	if quick == nil {
		t.Fatal(".ci/run has no list of required steps")
	}

	triggered := strings.Fields(strings.ReplaceAll(quick[1], "+", " "))
	if required := names(long.Required); !slices.Equal(triggered, required) {
		t.Errorf(".ci/run requires %v, but %s lists %v", triggered, tableFile, required)
	}
	for day := time.Sunday; day <= time.Saturday; day++ {
		for _, s := range long.stepsOn(day) {
			triggered = append(triggered, s.Name)
			triggered = append(triggered, s.Includes...)
			if !s.Weekly && !slices.ContainsFunc(long.Rules, func(r rule) bool { return slices.Contains(r.Steps, s.Name) }) {
				t.Errorf("no rule has the step %s", s.Name)
			}
		}
	}

	var defined []string
	for _, m := range regexp.MustCompile(`(?m)^step_([a-z-]+)\(\)`).FindAllStringSubmatch(scripts(t), -1) {
		defined = append(defined, m[1])
	}
	slices.Sort(triggered)
	slices.Sort(defined)
	if !slices.Equal(triggered, defined) {
		t.Errorf("required and scheduled steps:\n%v\nwant the steps that are defined:\n%v", triggered, defined)
	}
}

// go test succeeds if -run matches no test, so renaming a test could silently disable a step.
func TestStepsSelectExistingTests(t *testing.T) {
	slowtest.Skip(t)
	var tests []string
	declaration := regexp.MustCompile(`(?m)^func (Test\w*)\(`)
	for _, file := range goFiles(t) {
		if strings.HasSuffix(file, "_test.go") {
			for _, m := range declaration.FindAllStringSubmatch(read(t, file), -1) {
				tests = append(tests, m[1])
			}
		}
	}

	selections := regexp.MustCompile(`\B(?:-run |-skip )(?:'([^']+)'|"(\^\w+)"|(\w+))`).FindAllStringSubmatch(scripts(t)+read(t, "Makefile"), -1)
	if len(selections) == 0 {
		t.Fatal("no step selects tests")
	}
	for _, m := range selections {
		for pattern := range strings.SplitSeq(m[1]+m[2]+m[3], "|") {
			pattern = strings.ReplaceAll(pattern, "$$", "$") // in the Makefile
			if pattern != "^$" && !slices.ContainsFunc(tests, regexp.MustCompile(pattern).MatchString) {
				t.Errorf("%s: no test matches %s", m[0], pattern)
			}
		}
	}
}

func TestAffectedSteps(t *testing.T) {
	long := mustLoad(t)
	for file, want := range map[string]string{
		"CHANGELOG.md":                      "",
		"README.md":                         "system",
		"docs/how-to/entities.md":           "system",
		"docs/how-to/ecs.md":                "system deploy",
		"go.mod":                            "protoactor system deploy",
		"node.go":                           "system compat race-all ecs",
		"internal/wire/sharding.go":         "compat histories chaos",
		"internal/platform/kubeapi/gone.md": "kubernetes",
		"deploy/kubernetes/new/file.yaml":   "deploy ecs kubernetes",
	} {
		steps, err := long.affectedSteps(module, []string{file})
		if got := names(steps); !slices.Equal(got, strings.Fields(want)) || err != nil {
			t.Errorf("%s: got %v, %v; want %s", file, got, err, want)
		}
	}
}

func TestAffectedIncludesUncommittedFiles(t *testing.T) {
	root := t.TempDir()
	write := func(name, text string) {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	git := func(args ...string) {
		cmd := exec.CommandContext(t.Context(), "git", append([]string{"-C", root, "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"}, args...)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v\n%s", args, err, out)
		}
	}
	write(tableFile, read(t, tableFile))
	write("observe/alerts.yaml", "moved")
	write("remote/a.go", "package remote\n")
	write("persistence/journal/a.go", "package journal\n")
	git("init")
	git("add", ".")
	git("commit", "-m", "base")
	git("mv", "observe/alerts.yaml", "alerts.yaml")
	write("bootstrap/kubepod/new file.txt", "untracked")
	write("remote/a.go", "// Package remote needs no step for this comment.\npackage remote // or this one\n")
	write("persistence/journal/a.go", "//go:build linux\n\npackage journal\n")

	var out strings.Builder
	if err := run(t.Context(), root, []string{"affected", "HEAD"}, &out); err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`^system .*\ncompat .*\nstores .*\ndeploy .*\nkubernetes .*\n$`).MatchString(out.String()) {
		t.Errorf("got %q, want system, compat, stores, deploy and kubernetes", out.String())
	}
	if err := run(t.Context(), root, []string{"affected", "mian"}, &out); err == nil || !strings.Contains(err.Error(), "mian") {
		t.Errorf("got %v, want an error that names the unknown commit", err)
	}
}
