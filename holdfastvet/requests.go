package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// checkRequest reports a command whose request depends on a clock or a random value, so that a retry would send another one.
func (r *retryChecker) checkRequest(call *ast.CallExpr) {
	senders := []string{
		"sharding.Method.Ask", "sharding.Method.Tell", "persistence.Transact",
		"workflow.SignalName.Send", "workflow.Type.Start", "workflow.Type.Run",
	}
	if !slices.Contains(senders, libraryName(r.callee(call))) || len(call.Args) < 2 || !r.isPlain(call.Args[0], nil) {
		return
	}
	if r.isQuery(call) || r.isInMemory(call) {
		return
	}

	for _, arg := range call.Args[2:] {
		if source := r.variation(arg, nil); source != "" {
			r.reportf(call.Pos(), "the command depends on %s, so a retry would send another one; "+
				"get that value from sharding.Record, or use sharding.Live if every run must send the command", source)
		}
	}
}

// isInMemory reports whether a call is known to address an entity without a journal.
func (r *retryChecker) isInMemory(call *ast.CallExpr) bool {
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	made, ok := r.valueOf(method.X).(*ast.CallExpr)
	return ok && strings.HasPrefix(libraryName(r.callee(made)), "sharding.")
}

// noteVariations records the variables that an assignment derives from a clock or a random value.
func (r *retryChecker) noteVariations(targets, values []ast.Expr, operator token.Token) {
	for i := 0; i < len(targets) && len(values) > 0; i++ {
		source := r.variation(values[min(i, len(values)-1)], nil)
		target, replaces := targets[i], operator == token.ASSIGN || operator == token.DEFINE
		for field, ok := target.(*ast.SelectorExpr); ok; field, ok = target.(*ast.SelectorExpr) {
			target, replaces = field.X, false
		}
		if id, ok := target.(*ast.Ident); ok && r.info.ObjectOf(id) != nil && (replaces || source != "") {
			r.variations[r.info.ObjectOf(id)] = source
		}
	}
}

// noteArguments is noteVariations for the parameters of a function in this package.
func (r *retryChecker) noteArguments(call *ast.CallExpr, source ast.Node) (varies bool) {
	signature, _ := signatureAndBody(source)
	i := 0
	for _, field := range signature.Params.List {
		for _, name := range field.Names {
			if i < len(call.Args) {
				r.variations[r.info.Defs[name]] = r.variation(call.Args[i], nil)
				varies = varies || r.variations[r.info.Defs[name]] != ""
			}
			i++
		}
	}
	return varies
}

// variation returns the function because of which the value of e differs between runs, or "". callers are the functions whose
// results are being examined.
func (r *retryChecker) variation(e ast.Expr, callers []ast.Node) (source string) {
	ast.Inspect(e, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncLit:
			return false
		case *ast.SelectorExpr: // the other fields of a variable may be constant
			if field, ok := r.info.Uses[n.Sel].(*types.Var); ok && field.IsField() {
				return false
			}
		case *ast.Ident:
			if source == "" {
				source = r.variations[r.info.Uses[n]]
			}
		case *ast.CallExpr:
			// Such a call derives a context or does I/O, and its result is not computed from its arguments.
			if slices.ContainsFunc(n.Args, func(arg ast.Expr) bool { return isContext(r.info.TypeOf(arg)) }) {
				return false
			}
			if source == "" {
				source = r.resultVariation(n, callers)
			}
		}
		return source == ""
	})
	return source
}

// resultVariation is variation for the function of a call, without its arguments.
func (r *retryChecker) resultVariation(call *ast.CallExpr, callers []ast.Node) (source string) {
	varies := func(k kind) bool { return k == clock || k == random }
	f := r.resolve(call.Fun)
	switch {
	case r.ignores(call.Pos()), slices.Contains(callers, f.source):
	case f.source != nil:
		_, body := signatureAndBody(f.source)
		for n := range ast.Preorder(body) {
			ret, _ := n.(*ast.ReturnStmt)
			if ret != nil && len(ret.Results) > 0 && source == "" {
				source = r.variation(ret.Results[0], append(callers, f.source))
			}
		}
	case varies(kindOf(f.named)), slices.ContainsFunc(r.imported(f.named), func(e effect) bool { return varies(e.Kind) }):
		source = displayName(f.named)
	}
	return source
}
