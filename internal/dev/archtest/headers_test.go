package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
)

func TestNoStatementHidesInHeader(t *testing.T) {
	found, err := hiddenStatements(os.DirFS("../../.."))
	if err != nil {
		t.Fatalf("reading the module: %v", err)
	}
	for _, position := range found {
		t.Errorf("%s: move the statement in this header to its own line", position)
	}
}

func TestHiddenStatementIsFound(t *testing.T) {
	for header, want := range map[string]int{
		"if n > 0":                          0,
		"if n, ok := m[k]; ok":              0,
		"if n, err = f(); err != nil":       0,
		"if p.err = f(); isTimeout(p.err)":  0,
		"if n, err = f(); n > 0":            1,
		"if p.pause = pause; erased > 0":    1,
		"if n++; n > 3":                     1,
		"if f(); ok":                        1,
		"if ok {} else if n += size; n > 3": 1,
		"switch n := f(); n":                0,
		"switch n = f(); n":                 1,
		"switch err = f();":                 1,
		"switch f(); v.(type)":              1,
	} {
		found, err := hiddenStatements(fstest.MapFS{"a.go": {Data: []byte("package a\nfunc _() { " + header + " {} }")}})
		if err != nil || len(found) != want {
			t.Errorf("%s: got %v, %v, want %d findings", header, found, err, want)
		}
	}
}

// hiddenStatements returns the positions of the headers that hide a statement. It omits generated code,
// the directories that the go command ignores, and the programs of earlier releases.
func hiddenStatements(tree fs.FS) (found []token.Position, err error) {
	omitted := regexp.MustCompile(`(^|/)([._][^/]+|testdata)$|^internal/dev/compat/(program|payments|replies|seats)$`)
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && omitted.MatchString(name):
			return fs.SkipDir
		case d.IsDir() || path.Ext(name) != ".go":
			return nil
		}

		src, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, name, src, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil || ast.IsGenerated(file) {
			return err
		}

		for node := range ast.Preorder(file) {
			if hidesStatement(node) {
				found = append(found, fset.Position(node.Pos()))
			}
		}
		return nil
	})
	return found, err
}

// hidesStatement reports whether node is an if or a switch whose header does anything but declare variables, or assign
// an error that the condition of an if tests.
func hidesStatement(node ast.Node) bool {
	var header ast.Stmt
	var condition string
	switch s := node.(type) {
	case *ast.IfStmt:
		header, condition = s.Init, types.ExprString(s.Cond)
	case *ast.SwitchStmt:
		header = s.Init
	case *ast.TypeSwitchStmt:
		header = s.Init
	}

	assign, ok := header.(*ast.AssignStmt)
	if !ok {
		return header != nil
	}
	if assign.Tok == token.DEFINE {
		return false
	}

	last := types.ExprString(assign.Lhs[len(assign.Lhs)-1])
	isError := strings.HasSuffix(strings.ToLower(last), "err")
	return !isError || !strings.Contains(condition, last)
}
