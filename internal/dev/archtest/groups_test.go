package archtest

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A new directory in internal is a design decision, so the tour of the code must describe it.
func TestInternalGroups(t *testing.T) {
	page, err := os.ReadFile("../../../docs/internals/tour-of-the-code.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Internal packages\n")
	section, _, _ = strings.Cut(section, "\n#")
	var described []string
	for _, row := range regexp.MustCompile("(?m)^\\| `(\\w+)` \\|").FindAllStringSubmatch(section, -1) {
		described = append(described, row[1])
	}

	slices.Sort(described)
	entries, err := os.ReadDir("../..")
	if err != nil {
		t.Fatal(err)
	}

	var found []string
	for _, e := range entries {
		if e.IsDir() {
			found = append(found, e.Name())
		}
	}

	if !slices.Equal(found, described) {
		t.Errorf("internal has the directories\n%v\nbut the tour of the code describes\n%v", found, described)
	}
}

func TestGroupBoundaries(t *testing.T) {
	tree := os.DirFS("../../..")
	imports := map[string][]string{}
	for _, pkg := range packagesOf(t, tree) {
		var err error
		if imports[pkg], err = importsOf(tree, pkg); err != nil {
			t.Fatal(err)
		}
	}
	for _, problem := range crossings(imports) {
		t.Error(problem)
	}
}

func TestCrossedBoundaryIsFound(t *testing.T) {
	node, encoding := module+"/internal/node/wakeup", module+"/internal/encoding/codec"
	got := crossings(map[string][]string{
		".":                           {node, encoding},
		"api":                         {node, encoding},
		"examples/counter":            {encoding},
		"holdfasttest":                {node, module + "/internal/dev/sim"},
		"internal/encoding/roundtrip": {encoding, "fmt", module + "/internal/wire"},
		"internal/node/management":    {node},
	})
	want := []string{
		"api imports internal/node/wakeup: only the root package and test support may import internal/node",
		"examples/counter imports internal/encoding/codec: an example must use only public packages",
		"holdfasttest imports internal/dev/sim: the library must not import internal/dev",
		"internal/encoding/roundtrip imports internal/wire: internal/encoding must not import the rest of the module",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// crossings returns the imports that cross the boundary of a group.
func crossings(imports map[string][]string) (problems []string) {
	encoding, node := []string{"internal/encoding/**"}, []string{"internal/node/**"}
	assemblers := []string{".", "internal/node/**", "holdfasttest", "internal/dev/sim/**", "internal/dev/testutil/**", "internal/testkit/**"}
	tools := []string{
		"bench/**", "cmd/**", "ecslab/**", "internal/dev/**",
		"persistence/journal/internal/archivetest", "persistence/journal/internal/yeartest",
	}
	for _, pkg := range slices.Sorted(maps.Keys(imports)) {
		for _, imp := range imports[pkg] {
			dep, inside := strings.CutPrefix(imp, module+"/")
			switch {
			case !inside && imp != module:
			case matches(encoding, pkg) && !matches(encoding, dep):
				problems = append(problems, fmt.Sprintf("%s imports %s: internal/encoding must not import the rest of the module", pkg, dep))
			case strings.HasPrefix(pkg, "examples/") && strings.HasPrefix(dep, "internal/"):
				problems = append(problems, fmt.Sprintf("%s imports %s: an example must use only public packages", pkg, dep))
			case strings.HasPrefix(dep, "internal/dev/") && !matches(tools, pkg):
				problems = append(problems, fmt.Sprintf("%s imports %s: the library must not import internal/dev", pkg, dep))
			case matches(node, dep) && !matches(assemblers, pkg):
				problems = append(problems, fmt.Sprintf("%s imports %s: only the root package and test support may import internal/node", pkg, dep))
			}
		}
	}
	return problems
}

// packagesOf returns the directories that may contain packages.
func packagesOf(t *testing.T, tree fs.FS) (dirs []string) {
	t.Helper()
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || !d.IsDir():
			return err
		case name != "." && (d.Name() == "testdata" || strings.HasPrefix(d.Name(), ".")):
			return fs.SkipDir
		}
		dirs = append(dirs, name)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return dirs
}
