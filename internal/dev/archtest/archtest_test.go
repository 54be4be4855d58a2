package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
)

// TestEveryPackageKeepsItsLayer checks this module.
func TestEveryPackageKeepsItsLayer(t *testing.T) {
	problems, err := check(os.DirFS("../../.."), house)
	if err != nil {
		t.Fatalf("reading the module: %v", err)
	}
	for _, p := range problems {
		t.Error(p)
	}
}

// TestRulesDetectViolations runs every rule against a small tree that breaks it.
func TestRulesDetectViolations(t *testing.T) {
	r := rules{
		layers: []layer{
			{"values", []string{"values", "wire/inner"}},
			{"deciders", []string{"core"}},
			{"shells", []string{"shell", "wire/**"}},
			{"root", []string{"."}},
			{"tests", []string{"proof/**"}},
		},
		anyLibrary: []string{"proof/**"},
		pure:       []string{"values", "core"},
		pureFiles:  []string{"shell/decide*.go"},
		pureMay:    []string{"fmt", "time"},
		homes:      map[string][]string{"example.org/raft": {"shell"}},
	}
	sound := map[string]string{
		"core/core.go":     `package core; import ("fmt"; "` + module + `/values")`,
		"values/values.go": `package values; import "time"; type T = time.Duration`,
		"shell/shell.go":   `package shell; import ("net"; "example.org/raft/v2"; "` + module + `/core"; "` + module + `/wire/v1"); var now = time.Now()`,
		"wire/v1/pb.go":    `package wire`,
		"wire/inner/in.go": `package inner`,
		"proof/proof.go":   `package proof`,
		"doc.go":           `package holdfast`,
	}
	tests := []struct {
		name, file, source, want string
	}{
		{"a sound tree has no problem", "", "", ""},
		{"upward import", "values/up.go", `package values; import "` + module + `/core"`, "values/up.go: values may not import core"},
		{"package without a layer", "stray/stray.go", `package stray`, "package stray has no layer"},
		{"root imported from below", "core/up.go", `package core; import "` + module + `"`, "core/up.go: core may not import ."},
		{"pure package does I/O", "core/io.go", `package core; import "os"`, "core/io.go: pure code may not import os"},
		{"pure package reads the clock", "core/clock.go", `package core; import "time"; var now = time.Now()`, "core/clock.go:1: pure code may not use time.Now"},
		{"renamed clock", "core/clock.go", `package core; import tm "time"; var now = tm.Since`, "core/clock.go:1: pure code may not use time.Since"},
		{"pure package starts a goroutine", "core/go.go", "package core\nfunc f() {\n\tgo f()\n}", "core/go.go:3: pure code may not start a goroutine"},
		{"pure file in a shell does I/O", "shell/decide_join.go", `package shell; import "net"`, "shell/decide_join.go: pure code may not import net"},
		{"pure file imports a shell", "shell/decide.go", `package shell; import "` + module + `/wire/v1"`, "shell/decide.go: pure code may not import wire/v1"},
		{"library away from home", "core/raft.go", `package core; import "example.org/raft"`, "core/raft.go: example.org/raft has its home in shell"},
		{"a longer name is another library", "wire/v1/raft.go", `package wire; import "example.org/rafting"`, ""},
		{"proof may import a library", "proof/bench/raft.go", `package bench; import ("example.org/raft"; "` + module + `/core")`, ""},
		{"root may import all of the module", "root.go", `package holdfast; import "` + module + `/shell"`, ""},
		{"root may not import a library with a home", "root.go", `package holdfast; import "example.org/raft"`, "root.go: example.org/raft has its home in shell"},
		{"the longest pattern applies", "wire/inner/x.go", `package inner; import "` + module + `/core"`, "wire/inner/x.go: wire/inner may not import core"},
		{"tests are free", "core/core_test.go", `package core; import ("os"; "` + module + `/shell")`, ""},
		{"testdata is not code", "core/testdata/x.go", `package x; import "os"`, ""},
		{"hidden folders are not code", ".bin/x.go", `package x`, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tree := fstest.MapFS{}
			for name, src := range sound {
				tree[name] = &fstest.MapFile{Data: []byte(src)}
			}
			if tt.file != "" {
				tree[tt.file] = &fstest.MapFile{Data: []byte(tt.source)}
			}
			problems, err := check(tree, r)
			if err != nil {
				t.Fatal(err)
			}
			got := strings.Join(problems, "\n")
			if (tt.want == "" && got != "") || !strings.Contains(got, tt.want) {
				t.Errorf("got problems %q, want one with %q", got, tt.want)
			}
		})
	}

	t.Run("pattern without a package", func(t *testing.T) {
		problems, err := check(fstest.MapFS{}, rules{layers: []layer{{"values", []string{"gone", "tree/**"}}}})
		if err != nil {
			t.Fatal(err)
		}
		want := []string{`the pattern "gone" has no package: remove it`, `the pattern "tree/**" has no package: remove it`}
		if !slices.Equal(problems, want) {
			t.Errorf("got %q, want %q", problems, want)
		}
	})
}

// check returns what in tree is against the rules, in the order of the tree.
func check(tree fs.FS, r rules) ([]string, error) {
	var problems []string
	report := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	used := map[string]bool{}
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir():
			if base := d.Name(); base == "testdata" || (len(base) > 1 && strings.HasPrefix(base, ".")) {
				return fs.SkipDir
			}
			return nil
		case !strings.HasSuffix(name, ".go"):
			return nil
		}

		level, pattern := r.layerOf(path.Dir(name))
		used[pattern] = true
		if strings.HasSuffix(name, "_test.go") {
			return nil
		}
		if level < 0 {
			report("package %s has no layer: add it to the table in internal/dev/archtest", path.Dir(name))
			return nil
		}

		src, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		return r.checkFile(name, level, src, report)
	})
	if err != nil {
		return nil, err
	}

	for _, l := range r.layers {
		for _, pattern := range l.patterns {
			if !used[pattern] {
				report("the pattern %q has no package: remove it", pattern)
			}
		}
	}
	return problems, nil
}

func (r rules) checkFile(name string, level int, src []byte, report func(string, ...any)) error {
	fset := token.NewFileSet()
	f, err := parser.ParseFile(fset, name, src, parser.SkipObjectResolution)
	if err != nil {
		return err
	}

	pkg, pure := path.Dir(name), r.isPure(name)
	timeName := ""
	for _, spec := range f.Imports {
		imp, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return err
		}
		if imp == "time" {
			timeName = "time"
			if spec.Name != nil {
				timeName = spec.Name.Name
			}
		}

		rest, inside := strings.CutPrefix(imp+"/", module+"/")
		if inside {
			dep := path.Clean(rest)
			if above, _ := r.layerOf(dep); above > level {
				report("%s: %s may not import %s, whose layer %s is above %s", name, pkg, dep, r.layers[above].name, r.layers[level].name)
			} else if pure && !matches(r.pure, dep) {
				report("%s: pure code may not import %s", name, dep)
			}
			continue
		}

		if pure && !slices.Contains(r.pureMay, imp) {
			report("%s: pure code may not import %s", name, imp)
		}
		for lib, homes := range r.homes {
			if (imp == lib || strings.HasPrefix(imp, lib+"/")) && !matches(r.anyLibrary, pkg) && !matches(homes, pkg) {
				report("%s: %s has its home in %s", name, lib, strings.Join(homes, ", "))
			}
		}
	}

	if pure {
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				report("%s:%d: pure code may not start a goroutine", name, fset.Position(n.Pos()).Line)
			case *ast.SelectorExpr:
				if x, ok := n.X.(*ast.Ident); ok && timeName != "" && x.Name == timeName && slices.Contains(clock, n.Sel.Name) {
					report("%s:%d: pure code may not use time.%s: take it as an argument", name, fset.Position(n.Pos()).Line, n.Sel.Name)
				}
			}
			return true
		})
	}
	return nil
}

// layerOf returns the index of a package's layer and the pattern that selects it, or -1.
func (r rules) layerOf(pkg string) (level int, pattern string) {
	level = -1
	for i, l := range r.layers {
		for _, p := range l.patterns {
			if matches([]string{p}, pkg) && len(strings.TrimSuffix(p, "/**")) > len(strings.TrimSuffix(pattern, "/**")) {
				level, pattern = i, p
			}
		}
	}
	return level, pattern
}

func (r rules) isPure(name string) bool {
	if matches(r.pure, path.Dir(name)) {
		return true
	}
	return slices.ContainsFunc(r.pureFiles, func(glob string) bool {
		ok, err := path.Match(glob, name)
		return err == nil && ok
	})
}

func matches(patterns []string, pkg string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		tree, isTree := strings.CutSuffix(p, "/**")
		return p == pkg || (isTree && (pkg == tree || strings.HasPrefix(pkg, tree+"/")))
	})
}
