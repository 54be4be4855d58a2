package main

import (
	"go/ast"
	"go/types"
	"slices"

	"golang.org/x/tools/go/types/typeutil"
)

// hasMapOrder reports whether e is a map, or an expression that lists the contents of one.
func (p *program) hasMapOrder(e ast.Expr) bool {
	if _, ok := p.info.TypeOf(e).Underlying().(*types.Map); ok {
		return true
	}
	call, ok := ast.Unparen(e).(*ast.CallExpr)
	return ok && slices.Contains([]string{"maps.All", "maps.Keys", "maps.Values", "slices.Collect"}, qualifiedName(p.callee(call))) && p.hasMapOrder(call.Args[0])
}

// ordersSteps reports whether a loop's steps depend on the order of its elements. They do not if the loop
// ignores the elements, or if its only step is the same in every iteration.
func (p *program) ordersSteps(loop *ast.RangeStmt) bool {
	var steps []*ast.CallExpr
	for n := range ast.Preorder(loop.Body) {
		if call, ok := n.(*ast.CallExpr); ok && p.usesRun(call) != nil {
			steps = append(steps, call)
		}
	}

	if loop.Key == nil || len(steps) == 0 {
		return false
	}
	if len(steps) > 1 {
		return true
	}

	varying := map[types.Object]bool{} // the variables that occur in the loop outside the step's call
	ast.Inspect(loop, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok {
			if v, ok := p.info.ObjectOf(id).(*types.Var); ok {
				varying[v] = true
			}
		}
		return n != steps[0]
	})
	for n := range ast.Preorder(steps[0]) {
		if id, ok := n.(*ast.Ident); ok && varying[p.info.Uses[id]] && !isContext(p.info.TypeOf(id)) && !isRun(p.info.TypeOf(id)) {
			return true
		}
	}
	return false
}

// isUnsortedList reports whether e is a local variable that is filled in the order of a map, and that is never used
// in a way that could sort it.
func (p *program) isUnsortedList(e ast.Expr) bool {
	id, _ := ast.Unparen(e).(*ast.Ident)
	v, ok := p.info.Uses[id].(*types.Var)
	if !ok || v.Parent() == v.Pkg().Scope() {
		return false
	}

	// Give up if any assigned value has an unknown order.
	filled := false
	for _, value := range p.values[v] {
		_, literal := value.(*ast.CompositeLit)
		switch {
		case value == nil:
			return false
		case p.hasMapOrder(value):
			filled = true
		case !literal && p.builtinName(value) != "make" && !p.appendsTo(value, v):
			return false
		}
	}

	// Any other use, such as passing v to a function, might sort it.
	unexplained := 0 // the uses of v other than assigning, appending, len and range
	explain := func(e ast.Expr) {
		if p.isUseOf(e, v) {
			unexplained--
		}
	}
	file := slices.IndexFunc(p.files, func(f *ast.File) bool { return contains(f, v.Pos()) })
	for n := range ast.Preorder(p.files[file]) {
		switch n := n.(type) {
		case *ast.Ident:
			if p.isUseOf(n, v) {
				unexplained++
			}
		case *ast.AssignStmt:
			for _, target := range n.Lhs {
				explain(target)
			}
		case *ast.CallExpr:
			if name := p.builtinName(n); name == "append" || name == "len" {
				explain(n.Args[0])
			}
		case *ast.RangeStmt:
			explain(n.X)
			filled = filled || slices.ContainsFunc(p.values[v], func(value ast.Expr) bool {
				return contains(n.Body, value.Pos()) && !contains(n.Body, v.Pos()) && p.appendsTo(value, v) && p.hasMapOrder(n.X)
			})
		}
	}
	return filled && unexplained == 0
}

// isUseOf reports whether e is a use of v.
func (p *program) isUseOf(e ast.Expr, v *types.Var) bool {
	id, ok := e.(*ast.Ident)
	return ok && p.info.Uses[id] == v
}

// appendsTo reports whether e is append(v, …).
func (p *program) appendsTo(e ast.Expr, v *types.Var) bool {
	call, ok := e.(*ast.CallExpr)
	return ok && p.builtinName(call) == "append" && p.isUseOf(call.Args[0], v)
}

// builtinName returns the name of the built-in function that e calls, or "".
func (p *program) builtinName(e ast.Expr) string {
	if call, ok := e.(*ast.CallExpr); ok {
		if f, ok := typeutil.Callee(p.info, call).(*types.Builtin); ok {
			return f.Name()
		}
	}
	return ""
}
