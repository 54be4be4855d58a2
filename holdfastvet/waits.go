package main

import (
	"go/ast"
	"slices"
)

// checkWaitingStep reports a call of workflow.Step whose function f only waits for an entity. Other work, or an
// option that Until has no equivalent for, is a reason to wait in a Step.
func (c *checker) checkWaitingStep(step *ast.CallExpr, f ast.Expr) {
	if f == nil || slices.ContainsFunc(step.Args[4:], func(option ast.Expr) bool {
		call, ok := c.valueOf(option).(*ast.CallExpr)
		return !ok || libraryName(c.callee(call)) != "workflow.Timeout"
	}) {
		return
	}

	var wait *ast.CallExpr
	works, visited := false, map[ast.Node]bool{}
	var visit func(source ast.Node)
	visit = func(source ast.Node) {
		if source == nil || visited[source] {
			return
		}
		visited[source] = true
		for n := range ast.Preorder(source) {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				continue
			}
			switch callee := c.resolve(call.Fun); {
			case callee.source != nil:
				visit(callee.source)
			case slices.Contains([]string{"sharding.Method.Watch", "sharding.Method.Until"}, libraryName(callee.named)):
				wait = call
			default:
				works = works || !c.isHarmless(call)
			}
		}
	}
	visit(c.resolve(f).source)
	if wait != nil && !works && !c.ignores(step.Pos()) {
		c.reportf(wait.Pos(), "the Step only waits for an entity, so it delays the shutdown of its node, and timeouts and crashes "+
			"can block its workflow; call Until with the workflow's Run instead, behind Run.Changed if workflows are running")
	}
}

// isHarmless reports whether a call is known to have no effect that requires a Step.
func (c *checker) isHarmless(call *ast.CallExpr) bool {
	f := c.callee(call)
	if f == nil {
		return c.info.Types[call.Fun].IsType() || c.info.Types[call.Fun].IsBuiltin() || isType(c.info.TypeOf(call.Fun), "context", "CancelFunc")
	}
	return f.Pkg() == nil || slices.Contains([]string{"sharding.RouterOf", "sharding.Live", "workflow.Run.ID", "workflow.Permanent"}, libraryName(f)) ||
		slices.Contains([]string{"cmp", "context", "errors", "fmt", "log", "log/slog", "maps", "slices", "strconv", "strings", "time"}, f.Pkg().Path())
}
