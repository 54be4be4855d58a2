package archtest

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const namesFile = "internal/dev/archtest/testdata/names.txt"

var update = flag.Bool("update", false, "rewrite "+namesFile)

// Programs come to depend on exported names, so a new one must show up in the review of a change.
// Package comments are for users, so they leave out details that only contributors need.
func TestPublicSurface(t *testing.T) {
	names, problems, err := checkSurface(os.DirFS("../../.."))
	if err != nil {
		t.Fatalf("reading the module: %v", err)
	}
	if *update {
		if err := os.WriteFile("../../../"+namesFile, []byte(strings.Join(names, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	for _, p := range problems {
		t.Error(p)
	}
}

func TestSurfaceViolationsAreFound(t *testing.T) {
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	_, got, err := checkSurface(fstest.MapFS{
		namesFile: file("a.Gone\na.Listed\na.Old\nholdfast.Start\n"),
		"root.go": file("//\tfunc TestYours(t *testing.T)\n//\n// https://example.com/docs/concepts.md\n" +
			"package holdfast\n// TestIt, mutex\nfunc Start() {}"),
		"a/a.go":          file("package a\ntype Old int\ntype T int\nfunc (Old) M() {}\nfunc F() {}\nvar Listed, V, v int"),
		"a/a_test.go":     file("package a\nfunc Helper() {}"),
		"a/doc.go":        file("// A mutex makes it safe (TestIt). See docs/concepts.md.\npackage a"),
		"a/internal/b.go": file("// TestIt\npackage b\nfunc F() {}"),
		"cmd/main.go":     file("// TestIt\npackage main\nfunc F() {}"),
	})
	if err != nil {
		t.Fatal(err)
	}

	want := []string{
		"a.F is a new exported name: unexport it, or add it to " + namesFile,
		"a.Gone does not exist: remove it from " + namesFile,
		"a.T is a new exported name: unexport it, or add it to " + namesFile,
		"a.V is a new exported name: unexport it, or add it to " + namesFile,
		`a/doc.go: the package comment mentions "TestIt": move that below the package clause`,
		`a/doc.go: the package comment mentions "docs/concepts.md": use a link`,
		`a/doc.go: the package comment mentions "mutex": move that below the package clause`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// checkSurface returns the top-level names of all importable packages, and checks them and the package comments.
func checkSurface(tree fs.FS) (names, problems []string, err error) {
	declared := map[string]bool{}
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		base := path.Base(name)
		switch {
		case err != nil:
			return err
		case d.IsDir() && (base == "internal" || base == "testdata" || (len(base) > 1 && base[0] == '.')):
			return fs.SkipDir
		case d.IsDir(), !strings.HasSuffix(base, ".go"), strings.HasSuffix(base, "_test.go"):
			return nil
		}

		src, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, src, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil || f.Name.Name == "main" {
			return err
		}

		pkg := path.Dir(name)
		if pkg == "." {
			pkg = f.Name.Name
		}
		for _, id := range exportedNames(f) {
			declared[pkg+"."+id.Name] = true
		}
		problems = append(problems, checkPackageComment(name, f.Doc.Text())...)
		return nil
	})
	if err != nil {
		return nil, nil, err
	}

	text, err := fs.ReadFile(tree, namesFile)
	if err != nil {
		return nil, nil, err
	}
	names, listed := slices.Sorted(maps.Keys(declared)), strings.Fields(string(text))
	for _, name := range names {
		if !slices.Contains(listed, name) {
			problems = append(problems, name+" is a new exported name: unexport it, or add it to "+namesFile)
		}
	}
	for _, name := range listed {
		if !declared[name] {
			problems = append(problems, name+" does not exist: remove it from "+namesFile)
		}
	}
	slices.Sort(problems)
	return names, problems, nil
}

// exportedNames returns the exported functions, types, constants and variables of f.
func exportedNames(f *ast.File) []*ast.Ident {
	var names []*ast.Ident
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.File, *ast.GenDecl:
			return true
		case *ast.FuncDecl:
			if n.Recv == nil {
				names = append(names, n.Name)
			}
		case *ast.TypeSpec:
			names = append(names, n.Name)
		case *ast.ValueSpec:
			names = append(names, n.Names...)
		}
		return false
	})
	return slices.DeleteFunc(names, func(id *ast.Ident) bool { return !id.IsExported() })
}

var (
	// The word "lock" alone is allowed, because file and database locks concern operators.
	contributorDetail = regexp.MustCompile(`(func )?\b((?:Test|Fuzz)[A-Z]\w*|(?:RW)?[Mm]utex|read-write\s+lock|lock\s+(?:held|protects|guards))`)
	barePage          = regexp.MustCompile(`(?:^|[\s(])(docs/\S+\.md)`)
)

func checkPackageComment(file, text string) (problems []string) {
	for _, m := range contributorDetail.FindAllStringSubmatch(text, -1) {
		if m[1] == "" { // otherwise it is an example to copy
			problems = append(problems, fmt.Sprintf("%s: the package comment mentions %q: move that below the package clause", file, m[2]))
		}
	}
	for _, m := range barePage.FindAllStringSubmatch(text, -1) {
		problems = append(problems, fmt.Sprintf("%s: the package comment mentions %q: use a link", file, m[1]))
	}
	return problems
}
