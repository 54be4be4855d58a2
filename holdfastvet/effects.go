package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/analysis"
)

// effect is something that a function does and that a replay could not repeat.
type effect struct {
	Kind kind
	// Call is the function that has the effect, or empty for a statement.
	Call string
	// Via is the function of another package that leads to Call, if any.
	Via string
}

// summary lists the effects of an exported function, one of each kind.
type summary struct{ Effects []effect }

func (*summary) AFact() {}

// summarize indexes a package, and exports the summaries of its functions. The standard library and
// Holdfast have none, because kindOf describes the former and the latter is safe to call.
func summarize(pass *analysis.Pass) (any, error) {
	if pass.Module == nil || pass.Module.Path == "" || pass.Module.Path == "std" || isLibrary(pass.Pkg) {
		return (*program)(nil), nil
	}
	p := newProgram(pass)
	imported := map[*types.Func][]effect{}
	for _, fact := range pass.AllObjectFacts() {
		f, _ := fact.Object.(*types.Func)
		if s, ok := fact.Fact.(*summary); ok {
			imported[f] = s.Effects
		}
	}

	p.imported = func(f *types.Func) []effect { return imported[f] }
	for f, decl := range p.funcs {
		if !f.Exported() {
			continue
		}
		var s summary
		p.walk(decl, false, func(_ token.Pos, e effect) {
			if !slices.ContainsFunc(s.Effects, func(have effect) bool { return have.Kind == e.Kind }) {
				s.Effects = append(s.Effects, e)
			}
		})
		if len(s.Effects) > 0 {
			pass.ExportObjectFact(f, &s)
		}
	}
	return p, nil
}

// checkReplayed reports the effects of a function that Holdfast replays.
func (c *checker) checkReplayed(e ast.Expr, at place) {
	report := func(pos token.Pos, e effect) {
		what, remedy := e.Kind.explain(at)
		switch {
		case remedy == "":
			return
		case e.Via != "" && e.Call != "":
			what += " (" + e.Call + ", via " + e.Via + ")"
		case e.Via != "":
			what += " (in " + e.Via + ")"
		case e.Call != "":
			what += " (" + e.Call + ")"
		}
		c.reportf(pos, "%s %s, so a replay may differ; %s", at, what, remedy)
	}
	if f := c.resolve(e); f.source != nil {
		c.walk(f.source, at == inWorkflow, report)
	} else if f.named != nil {
		(&walker{program: c.program, found: report}).reportExternal(e.Pos(), f.named, true)
	}
}

// walker visits the code that a function executes.
type walker struct {
	*program

	found   func(pos token.Pos, e effect)
	visited map[visit]bool
}

type visit struct {
	source             ast.Node
	concurrent, result bool
}

// walk calls found for each effect of a function and of the functions that it calls. Goroutines,
// channels and locks count only if the function takes part in a workflow, because a helper that uses
// them internally can still be deterministic.
func (p *program) walk(source ast.Node, inWorkflow bool, found func(pos token.Pos, e effect)) {
	w := &walker{program: p, found: found, visited: map[visit]bool{}}
	w.visitFunction(visit{source, inWorkflow, true})
}

func (w *walker) visitFunction(v visit) {
	signature, body := signatureAndBody(v.source)
	v.concurrent = v.concurrent || slices.ContainsFunc(signature.Params.List, func(f *ast.Field) bool { return isRun(w.info.TypeOf(f.Type)) })
	if _, declared := v.source.(*ast.FuncDecl); declared && w.dependency && !w.returnsValue(signature) {
		v.result = false
	}
	if w.visited[v] {
		return
	}

	w.visited[v] = true
	ast.Inspect(body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncLit:
			return false // visitCall visits a literal if it is executed
		case *ast.CallExpr:
			w.visitCall(n, v)
		case *ast.GoStmt:
			w.report(n.Pos(), effect{Kind: goroutine}, v)
		case *ast.SendStmt:
			w.report(n.Pos(), effect{Kind: channel}, v)
		case *ast.UnaryExpr:
			if n.Op == token.ARROW {
				w.report(n.Pos(), effect{Kind: channel}, v)
			}
		case *ast.RangeStmt:
			w.visitRange(n, v)
		case *ast.Ident:
			if w.isRandomReader(n) {
				w.report(n.Pos(), effect{Kind: random, Call: "rand.Reader"}, v)
			}
		}
		return true
	})
}

// returnsValue reports whether a function has a result other than an error.
func (w *walker) returnsValue(signature *ast.FuncType) bool {
	return signature.Results != nil && slices.ContainsFunc(signature.Results.List, func(f *ast.Field) bool {
		return !types.Identical(w.info.TypeOf(f.Type), types.Universe.Lookup("error").Type())
	})
}

// report passes on an effect if it matters. In a dependency, a clock or random number counts only if it
// can reach a result, because loggers and metrics use both. Its environment is only configuration.
func (w *walker) report(pos token.Pos, e effect, v visit) {
	switch {
	case w.ignores(pos):
	case e.Kind >= goroutine && !v.concurrent:
	case w.dependency && (e.Kind == environment || (e.Kind != io && !v.result)):
	default:
		w.found(pos, e)
	}
}

func (w *walker) visitCall(call *ast.CallExpr, v visit) {
	if w.ignores(call.Pos()) {
		return
	}
	f := w.resolve(call.Fun)
	switch {
	case f.source != nil:
		w.enter(f, v)
	case f.named == nil:
	case kindOf(f.named) != 0:
		w.report(call.Pos(), effect{Kind: kindOf(f.named), Call: displayName(f.named)}, v)
	case w.routesThroughNode(call):
		w.report(call.Pos(), effect{Kind: nodeCall}, v)
	case libraryName(f.named) == "workflow.Run.Await",
		f.named.Pkg() != nil && slices.Contains([]string{"sort", "slices", "maps", "strings"}, f.named.Pkg().Path()):
		for _, arg := range call.Args { // these functions call their arguments before they return
			if _, ok := w.info.TypeOf(arg).Underlying().(*types.Signature); ok {
				if callback := w.resolve(arg); callback.source != nil {
					w.enter(callback, v)
				}
			}
		}
	default:
		w.reportExternal(call.Pos(), f.named, v.result)
	}
}

func (w *walker) enter(f function, from visit) {
	w.visitFunction(visit{f.source, from.concurrent && f.named == nil, from.result})
}

// reportExternal reports the effects of a function in another package.
func (w *walker) reportExternal(pos token.Pos, f *types.Func, result bool) {
	for _, e := range w.imported(f) {
		e.Via = displayName(f)
		w.report(pos, e, visit{concurrent: true, result: result})
	}
}

// isRandomReader reports whether id is crypto/rand.Reader, or a package variable that is initialized with it.
func (w *walker) isRandomReader(id *ast.Ident) bool {
	isReader := func(o types.Object) bool {
		return o != nil && o.Pkg() != nil && o.Pkg().Path() == "crypto/rand" && o.Name() == "Reader"
	}
	o := w.info.Uses[id]
	return isReader(o) || (o != nil && o.Pkg() != nil && o.Parent() == o.Pkg().Scope() && slices.ContainsFunc(w.values[o], func(e ast.Expr) bool {
		s, ok := e.(*ast.SelectorExpr)
		return ok && isReader(w.info.Uses[s.Sel])
	}))
}

func (w *walker) visitRange(r *ast.RangeStmt, v visit) {
	if _, ok := w.info.TypeOf(r.X).Underlying().(*types.Chan); ok {
		w.report(r.Pos(), effect{Kind: channel}, v)
	} else if (w.hasMapOrder(r.X) || w.isUnsortedList(r.X)) && w.ordersSteps(r) {
		v.concurrent = true // the Run may also be in a field
		w.report(r.Pos(), effect{Kind: mapOrder}, v)
	}
}

// usesRun returns the Run with which a call can start a step, or nil.
func (p *program) usesRun(call *ast.CallExpr) ast.Expr {
	if s, ok := call.Fun.(*ast.SelectorExpr); ok && libraryName(p.callee(call)) == "workflow.Run.Sleep" {
		return s.X
	}
	if i := slices.IndexFunc(call.Args, func(e ast.Expr) bool { return isRun(p.info.TypeOf(e)) }); i >= 0 {
		return call.Args[i]
	}
	return nil
}

// routesThroughNode reports whether a call passes a node to the library as its router.
func (p *program) routesThroughNode(call *ast.CallExpr) bool {
	return libraryName(p.callee(call)) != "" && len(call.Args) >= 2 && isContext(p.info.TypeOf(call.Args[0])) && isNode(p.info.TypeOf(call.Args[1])) &&
		isType(p.callee(call).Signature().Params().At(1).Type(), library+"/sharding", "Router")
}
