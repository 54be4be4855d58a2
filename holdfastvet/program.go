package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/types/typeutil"
)

// program is an index of one package, without its tests.
type program struct {
	info  *types.Info
	fset  *token.FileSet
	files []*ast.File
	// dependency is set for a package of a versioned module, which the user has not written.
	dependency bool
	// imported returns the effects of a function in another package.
	imported func(f *types.Func) []effect

	funcs map[*types.Func]*ast.FuncDecl
	// values holds the expressions that are assigned to each variable. An unknown one is nil.
	values map[types.Object][]ast.Expr
	// ignored holds the lines on which findings are suppressed.
	ignored map[line]bool
	// unexplained holds the positions of directives that lack a reason.
	unexplained []token.Pos
}

type line struct {
	file   string
	number int
}

func newProgram(pass *analysis.Pass) *program {
	p := &program{
		info: pass.TypesInfo, fset: pass.Fset, dependency: pass.Module.Version != "",
		funcs: map[*types.Func]*ast.FuncDecl{}, values: map[types.Object][]ast.Expr{}, ignored: map[line]bool{},
	}
	for _, file := range pass.Files {
		if !strings.HasSuffix(pass.Fset.File(file.Pos()).Name(), "_test.go") {
			p.files = append(p.files, file)
			p.indexDeclarations(file)
			p.indexDirectives(file)
		}
	}
	return p
}

func (p *program) indexDeclarations(file *ast.File) {
	assign := func(target, value ast.Expr) {
		if id, ok := target.(*ast.Ident); ok {
			p.values[p.info.ObjectOf(id)] = append(p.values[p.info.ObjectOf(id)], value)
		}
	}
	// Each variable of "a, b := f()" gets the call as its value.
	valueAt := func(values []ast.Expr, i int) ast.Expr { return values[min(i, len(values)-1)] }
	for n := range ast.Preorder(file) {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if f, ok := p.info.Defs[n.Name].(*types.Func); ok && n.Body != nil {
				p.funcs[f] = n
			}
		case *ast.Field: // a parameter has a value before any assignment
			for _, name := range n.Names {
				assign(name, nil)
			}
		case *ast.AssignStmt:
			for i, target := range n.Lhs {
				assign(target, valueAt(n.Rhs, i))
			}
		case *ast.ValueSpec:
			for i := 0; len(n.Values) > 0 && i < len(n.Names); i++ {
				assign(n.Names[i], valueAt(n.Values, i))
			}
		}
	}
}

func (p *program) indexDirectives(file *ast.File) {
	// A directive after code applies only to its own line.
	hasCode := map[int]bool{}
	for n := range ast.Preorder(file) {
		switch n.(type) {
		case *ast.Comment, *ast.CommentGroup:
		default:
			hasCode[p.fset.Position(n.Pos()).Line] = true
		}
	}

	for _, group := range file.Comments {
		for _, comment := range group.List {
			reason, ok := strings.CutPrefix("//"+strings.TrimSpace(comment.Text[2:]), directive)
			reason, _, _ = strings.Cut(reason, "//")
			at := p.fset.Position(comment.Pos())
			switch {
			case !ok:
			case strings.TrimSpace(reason) == "":
				p.unexplained = append(p.unexplained, comment.Pos())
			case hasCode[at.Line]:
				p.ignored[line{at.Filename, at.Line}] = true
			default:
				p.ignored[line{at.Filename, p.fset.Position(group.End()).Line + 1}] = true
			}
		}
	}
}

func (p *program) ignores(pos token.Pos) bool {
	at := p.fset.Position(pos)
	return p.ignored[line{at.Filename, at.Line}]
}

// callee returns the function or method that a call names, or nil.
func (p *program) callee(call *ast.CallExpr) *types.Func {
	if f, ok := typeutil.Callee(p.info, call).(*types.Func); ok {
		return f.Origin()
	}
	return nil
}

// valueOf follows variables that are assigned only once, and returns the expression behind e.
func (p *program) valueOf(e ast.Expr) ast.Expr {
	for seen := map[ast.Expr]bool{}; !seen[e]; {
		seen[e] = true
		e = ast.Unparen(e)
		if id, ok := e.(*ast.Ident); ok {
			if values := p.values[p.info.ObjectOf(id)]; len(values) == 1 && values[0] != nil {
				e = values[0]
			}
		}
	}
	return e
}

// function is the value of an expression of function type. Both fields are nil if it is unknown.
type function struct {
	// source is the *ast.FuncDecl or *ast.FuncLit, if it is in this package.
	source ast.Node
	// named is nil for a literal.
	named *types.Func
}

// resolve returns the function that e evaluates to.
func (p *program) resolve(e ast.Expr) function {
	var name *ast.Ident
	switch e := p.valueOf(e).(type) {
	case *ast.FuncLit:
		return function{source: e}
	case *ast.Ident:
		name = e
	case *ast.SelectorExpr:
		name = e.Sel
	case *ast.IndexExpr:
		return p.resolve(e.X)
	case *ast.IndexListExpr:
		return p.resolve(e.X)
	case *ast.CallExpr: // a constructor that ends by returning a closure
		if decl := p.funcs[p.callee(e)]; decl != nil && len(decl.Body.List) > 0 {
			if r, ok := decl.Body.List[len(decl.Body.List)-1].(*ast.ReturnStmt); ok && len(r.Results) == 1 {
				if lit, ok := p.valueOf(r.Results[0]).(*ast.FuncLit); ok {
					return function{source: lit}
				}
			}
		}
	}

	f, ok := p.info.Uses[name].(*types.Func)
	if !ok {
		return function{}
	}
	if decl := p.funcs[f.Origin()]; decl != nil {
		return function{decl, f.Origin()}
	}
	return function{named: f.Origin()}
}

// signatureAndBody returns the signature and the body of an *ast.FuncDecl or *ast.FuncLit.
func signatureAndBody(source ast.Node) (*ast.FuncType, *ast.BlockStmt) {
	if decl, ok := source.(*ast.FuncDecl); ok {
		return decl.Type, decl.Body
	}
	lit, _ := source.(*ast.FuncLit)
	return lit.Type, lit.Body
}

// contains reports whether pos is within n.
func contains(n ast.Node, pos token.Pos) bool { return n.Pos() <= pos && pos < n.End() }
