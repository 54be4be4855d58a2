package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	protocolRules      = "internal/protocol"
	protocolSimulation = "internal/dev/sim/protocol"
	protocolProduction = "internal/cluster"
)

// protocolWorld lists the files of the simulation that may look at the state of members and of the
// claim themselves: they draw faults, check invariants, or model what is around the protocol.
var protocolWorld = []string{"bugs.go", "claims.go", "faults.go", "narrow.go", "oracle.go", "raft.go", "scripts.go", "snipers.go", "store.go", "world.go"}

// TestSimulationHasNoRuleOfItsOwn checks that simulated histories test the rules of production:
// the simulated node decides nothing itself, and every rule that it asks is one that package
// cluster or the root package asks, too.
func TestSimulationHasNoRuleOfItsOwn(t *testing.T) {
	problems, err := ownRules(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Error(p)
	}
}

func TestSecondRuleIsFound(t *testing.T) {
	imports := `import ("` + module + `/cluster/member"; machine "` + module + `/internal/protocol"); `
	for _, tt := range []struct{ name, file, source, want string }{
		{"no rule", "boot.go", `func f(m member.Member) { machine.Decide(member.Down); machine.Shared(m) }`, ""},
		{"a comparison of a status", "boot.go", `func f(m member.Member) bool { return m.Status != member.Down }`, "boot.go:1: the simulated node compares member.Down"},
		{"a case of a status", "leave.go", `func f(m member.Member) { switch m.Status { case member.Up: } }`, "leave.go:1: the simulated node compares member.Up"},
		{"a question to the claim", "boot.go", `func f(r row) bool { return r.OwnedBy(1) }`, "boot.go:1: the simulated node asks the claim: OwnedBy"},
		{"a rule that production does not ask", "boot.go", `func f() { machine.Unused() }`, "boot.go:1: cluster does not use protocol.Unused"},
		{"the oracle looks at all", "oracle.go", `func f(m member.Member) bool { return m.Status == member.Down }`, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got, err := ownRules(fstest.MapFS{
				protocolProduction + "/cluster.go": {Data: []byte(`package cluster; import "` + module + `/internal/protocol"; func f() { protocol.Decide(1); protocol.Shared(2) }`)},
				protocolSimulation + "/" + tt.file: {Data: []byte("package protocol; " + imports + tt.source)},
			})
			if err != nil {
				t.Fatal(err)
			}
			if all := strings.Join(got, "\n"); (tt.want == "" && all != "") || !strings.Contains(all, tt.want) {
				t.Errorf("got %q, want %q", all, tt.want)
			}
		})
	}
}

// ownRules returns where the simulated node decides something by a rule that production does not
// have.
func ownRules(tree fs.FS) ([]string, error) {
	production := map[string]bool{}
	for _, pkg := range []string{".", protocolProduction, protocolProduction + "/internal/*"} {
		err := eachFile(tree, pkg, func(_ string, f *ast.File, _ *token.FileSet) {
			for _, s := range uses(f, protocolRules) {
				production[s.Sel.Name] = true
			}
		})
		if err != nil {
			return nil, err
		}
	}

	problems := map[string]bool{}
	err := eachFile(tree, protocolSimulation, func(name string, f *ast.File, fset *token.FileSet) {
		report := func(n ast.Node, format string, args ...any) {
			problems[fmt.Sprintf("%s:%d: ", name, fset.Position(n.Pos()).Line)+fmt.Sprintf(format, args...)] = true
		}
		for _, s := range uses(f, protocolRules) {
			if !production[s.Sel.Name] {
				report(s, "cluster does not use protocol.%s: the simulation tests a rule that does not run", s.Sel.Name)
			}
		}

		if slices.Contains(protocolWorld, name) {
			return
		}
		compared := func(exprs ...ast.Expr) {
			for _, e := range exprs {
				if s, ok := e.(*ast.SelectorExpr); ok && isStatus(s) {
					report(s, "the simulated node compares member.%s: let a function of internal/protocol decide, and call it in cluster, too", s.Sel.Name)
				}
			}
		}
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.BinaryExpr:
				compared(n.X, n.Y)
			case *ast.CaseClause:
				compared(n.List...)
			case *ast.CallExpr:
				if s, ok := n.Fun.(*ast.SelectorExpr); ok && slices.Contains([]string{"Empty", "OwnedBy", "Over", "Sets", "Settled"}, s.Sel.Name) {
					report(s, "the simulated node asks the claim: %s: let a function of internal/protocol decide, and call it in cluster, too", s.Sel.Name)
				}
			}
			return true
		})
	})
	return slices.Sorted(maps.Keys(problems)), err
}

// isStatus reports whether s is a constant of member.Status.
func isStatus(s *ast.SelectorExpr) bool {
	x, ok := s.X.(*ast.Ident)
	return ok && x.Name == "member" && slices.Contains([]string{"Joining", "Up", "Leaving", "Exiting", "Down", "Removed"}, s.Sel.Name)
}

// uses returns where a file uses names of another package of the module.
func uses(f *ast.File, pkg string) (out []*ast.SelectorExpr) {
	name := ""
	for _, spec := range f.Imports {
		if strings.Trim(spec.Path.Value, `"`) == module+"/"+pkg {
			name = path.Base(pkg)
			if spec.Name != nil {
				name = spec.Name.Name
			}
		}
	}

	ast.Inspect(f, func(n ast.Node) bool {
		if s, ok := n.(*ast.SelectorExpr); ok {
			if x, ok := s.X.(*ast.Ident); ok && name != "" && x.Name == name {
				out = append(out, s)
			}
		}
		return true
	})
	return out
}

// eachFile parses the files of a package without its tests.
func eachFile(tree fs.FS, pkg string, do func(name string, f *ast.File, fset *token.FileSet)) error {
	files, err := fs.Glob(tree, pkg+"/*.go")
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		src, err := fs.ReadFile(tree, file)
		if err != nil {
			return err
		}
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, file, src, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		do(path.Base(file), f, fset)
	}
	return err
}
