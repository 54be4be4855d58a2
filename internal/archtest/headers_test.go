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

func TestNoStatementHidesInIf(t *testing.T) {
	found, err := hiddenStatements(os.DirFS("../.."))
	if err != nil {
		t.Fatalf("reading the module: %v", err)
	}
	for _, position := range found {
		t.Errorf("%s: move the statement in the header of this if to its own line", position)
	}
}

func TestHiddenStatementIsFound(t *testing.T) {
	for header, want := range map[string]int{
		"n > 0":                          0,
		"n, ok := m[k]; ok":              0,
		"n, err = f(); err != nil":       0,
		"p.err = f(); isTimeout(p.err)":  0,
		"n, err = f(); n > 0":            1,
		"p.pause = pause; erased > 0":    1,
		"n++; n > 3":                     1,
		"f(); ok":                        1,
		"ok {} else if n += size; n > 3": 1,
	} {
		found, err := hiddenStatements(fstest.MapFS{"a.go": {Data: []byte("package a\nfunc _() { if " + header + " {} }")}})
		if err != nil || len(found) != want {
			t.Errorf("if %s: got %v, %v, want %d findings", header, found, err, want)
		}
	}
}

// hiddenStatements returns the positions of the if statements that hide another statement. It omits generated code,
// the directories that the go command ignores, and the programs of earlier releases.
func hiddenStatements(tree fs.FS) (found []token.Position, err error) {
	omitted := regexp.MustCompile(`(^|/)([._][^/]+|testdata)$|^internal/compat/(program|payments|replies|seats)$`)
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
			if s, ok := node.(*ast.IfStmt); ok && hidesStatement(s) {
				found = append(found, fset.Position(s.Pos()))
			}
		}
		return nil
	})
	return found, err
}

// hidesStatement reports whether the header of s does anything but declare variables, or assign an error that the
// condition tests.
func hidesStatement(s *ast.IfStmt) bool {
	assign, ok := s.Init.(*ast.AssignStmt)
	if !ok {
		return s.Init != nil
	}
	if assign.Tok == token.DEFINE {
		return false
	}
	last := types.ExprString(assign.Lhs[len(assign.Lhs)-1])
	isError := strings.HasSuffix(strings.ToLower(last), "err")
	return !isError || !strings.Contains(types.ExprString(s.Cond), last)
}
