package main

import (
	"go/ast"
	"go/types"
	"slices"
)

// checkTimeout reports a context.WithTimeout in workflow code if another step precedes the first one that uses its
// context. The deadline is recorded only then, so a replay in between restarts the timeout.
func (c *checker) checkTimeout(call *ast.CallExpr, stack []ast.Node) {
	if name := qualifiedName(c.callee(call)); name != "context.WithTimeout" && name != "context.WithTimeoutCause" {
		return
	}
	assignment, ok := stack[len(stack)-1].(*ast.AssignStmt)
	if !ok {
		return
	}

	name, _ := assignment.Lhs[0].(*ast.Ident)
	limited, _ := c.info.ObjectOf(name).(*types.Var)
	body := enclosingBody(stack)
	if limited == nil || body == nil {
		return
	}

	var earlier [][]ast.Node // the stacks of the steps without that context
	used := false
	ast.PreorderStack(body, nil, func(n ast.Node, stack []ast.Node) bool {
		step, isCall := n.(*ast.CallExpr)
		switch n.(type) {
		case *ast.FuncLit, *ast.DeferStmt:
			return false
		}

		switch {
		case used || !isCall || step.Pos() < call.End() || !c.mayWait(step):
		case c.derivesFrom(step, limited, nil):
			used = true
			if slices.ContainsFunc(earlier, func(stack []ast.Node) bool { return mayPrecede(stack, step) }) {
				c.reportf(call.Pos(), "the context is first used after another step, so a replay may restart its timeout; use context.WithDeadline with w.Now().Add instead")
			}
		case libraryName(c.callee(step)) != "workflow.Go": // it returns immediately
			earlier = append(earlier, slices.Clone(stack))
		}
		return !used
	})
}

func enclosingBody(stack []ast.Node) *ast.BlockStmt {
	for _, n := range slices.Backward(stack) {
		switch n.(type) {
		case *ast.FuncLit, *ast.FuncDecl:
			_, body := signatureAndBody(n)
			return body
		}
	}
	return nil
}

// mayWait reports whether a call can start a step or wait for a branch.
func (c *checker) mayWait(call *ast.CallExpr) bool {
	switch libraryName(c.callee(call)) {
	case "workflow.Future.Get", "workflow.First":
		return true
	}
	return c.usesRun(call) != nil && slices.ContainsFunc(call.Args, func(e ast.Expr) bool { return isContext(c.info.TypeOf(e)) })
}

// derivesFrom reports whether n mentions the context v, or a context that is computed from it.
func (c *checker) derivesFrom(n ast.Node, v *types.Var, seen []types.Object) bool {
	for n := range ast.Preorder(n) {
		id, _ := n.(*ast.Ident)
		other, ok := c.info.Uses[id].(*types.Var)
		if !ok || !isContext(other.Type()) || slices.Contains(seen, types.Object(other)) {
			continue
		}
		if other == v || slices.ContainsFunc(c.values[other], func(e ast.Expr) bool { return e != nil && c.derivesFrom(e, v, append(seen, other)) }) {
			return true
		}
	}
	return false
}

// mayPrecede reports whether a step inside the given nodes can run before a later one.
func mayPrecede(stack []ast.Node, later ast.Node) bool {
	for i, n := range stack {
		if contains(n, later.Pos()) {
			continue
		}
		switch n := n.(type) {
		case *ast.ReturnStmt:
			return false
		case *ast.CaseClause:
			if exitsEarly(n) || contains(stack[i-1], later.Pos()) {
				return false
			}
		case *ast.BlockStmt:
			if _, isIf := stack[i-1].(*ast.IfStmt); exitsEarly(n) || (isIf && contains(stack[i-1], later.Pos())) {
				return false
			}
		}
	}
	return true
}
