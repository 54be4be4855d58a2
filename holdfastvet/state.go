package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// stateChecker finds the statements of an event-sourced command that modify a map of the state. It visits them in
// source order, and describes the parts of the state by paths such as "state.Seats.[].".
type stateChecker struct {
	*checker

	// paths has the variables that hold a part of the state.
	paths map[types.Object]string
	// replaced has the parts that the command may have replaced with copies.
	replaced []string
	visited  map[ast.Node]bool
}

// checkState checks the function f of a command of entityType.
func (c *checker) checkState(entityType, f ast.Expr) {
	source := c.resolve(f).source
	if source == nil || !c.isEventSourced(entityType) {
		return
	}
	params := c.parameters(source, f)
	i := slices.IndexFunc(params, func(v *types.Var) bool { return !isContext(v.Type()) })
	if i >= 0 {
		(&stateChecker{checker: c, paths: map[types.Object]string{params[i]: "state."}, visited: map[ast.Node]bool{}}).visitFunction(source, token.NoPos)
	}
}

// isEventSourced reports whether a *persistence.Type is known to come from NewType.
func (c *checker) isEventSourced(e ast.Expr) bool {
	if made, ok := c.valueOf(e).(*ast.CallExpr); ok && libraryName(c.callee(made)) == "persistence.NewType" {
		return true
	}
	t := namedOf(c.info.TypeOf(e))
	return t != nil && t.TypeArgs().Len() == 2 && !types.Identical(t.TypeArgs().At(0), t.TypeArgs().At(1))
}

func (c *checker) signatureOf(source ast.Node) *types.Signature {
	var t types.Type
	switch source := source.(type) {
	case *ast.FuncDecl:
		t = c.info.TypeOf(source.Name)
	case *ast.FuncLit:
		t = c.info.TypeOf(source)
	}
	signature, _ := t.(*types.Signature)
	return signature
}

// parameters returns the variables of source that receive the arguments of f. If f is a method expression, the
// first one is the receiver.
func (c *checker) parameters(source ast.Node, f ast.Expr) []*types.Var {
	declared := c.signatureOf(source)
	params := slices.Collect(declared.Params().Variables())
	if used, ok := c.info.TypeOf(f).Underlying().(*types.Signature); ok && declared.Recv() != nil && used.Params().Len() > len(params) {
		return slices.Insert(params, 0, declared.Recv())
	}
	return params
}

// visitFunction visits the command, or a helper that the command calls at the position caller. Findings are reported
// there, because Apply may use the same helper.
func (s *stateChecker) visitFunction(source ast.Node, caller token.Pos) {
	if s.visited[source] {
		return
	}
	s.visited[source] = true
	_, body := signatureAndBody(source)
	ast.PreorderStack(body, nil, func(n ast.Node, stack []ast.Node) bool {
		at := caller
		if !at.IsValid() {
			at = n.Pos()
		}
		switch n := n.(type) {
		case *ast.AssignStmt:
			s.visitAssignment(n, at, slices.ContainsFunc(stack, s.testsForNil))
			return false
		case *ast.IncDecStmt:
			s.checkTarget(n.X, at)
		case *ast.RangeStmt:
			if id, ok := n.Value.(*ast.Ident); ok {
				s.paths[s.info.ObjectOf(id)] = s.pathOf(&ast.IndexExpr{X: n.X})
			}
		case *ast.CallExpr:
			s.visitCall(n, at)
		}
		return true
	})
}

// testsForNil reports whether n is an if statement that runs only while a part of the state is nil.
func (s *stateChecker) testsForNil(n ast.Node) bool {
	branch, ok := n.(*ast.IfStmt)
	if !ok || branch.Else != nil {
		return false
	}
	test, ok := branch.Cond.(*ast.BinaryExpr)
	return ok && test.Op == token.EQL && s.info.Types[test.Y].IsNil() && s.pathOf(test.X) != ""
}

// visitAssignment visits an assignment. One that only initializes a nil map does not protect an existing one.
func (s *stateChecker) visitAssignment(a *ast.AssignStmt, at token.Pos, initializes bool) {
	for _, value := range a.Rhs {
		if call, ok := value.(*ast.CallExpr); ok {
			s.visitCall(call, at)
		}
	}
	for i, target := range a.Lhs {
		s.checkTarget(target, at)
		switch id, isVariable := target.(*ast.Ident); {
		case initializes:
		case isVariable:
			s.paths[s.info.ObjectOf(id)] = s.pathOf(a.Rhs[min(i, len(a.Rhs)-1)])
		case s.pathOf(target) != "":
			s.replaced = append(s.replaced, s.pathOf(target))
		}
	}
}

func (s *stateChecker) visitCall(call *ast.CallExpr, at token.Pos) {
	f := s.resolve(call.Fun)
	name := qualifiedName(f.named)
	if s.info.Types[call.Fun].IsBuiltin() {
		name = types.ExprString(call.Fun)
	}
	if slices.Contains([]string{"clear", "delete", "maps.Copy", "maps.DeleteFunc", "maps.Insert"}, name) {
		s.checkMap(call.Args[0], at)
	}
	if f.source == nil {
		return
	}

	passesState := false
	pass := func(v *types.Var, value ast.Expr) {
		s.paths[v] = s.pathOf(value)
		passesState = passesState || s.paths[v] != ""
	}
	if method, ok := call.Fun.(*ast.SelectorExpr); ok && s.signatureOf(f.source).Recv() != nil {
		pass(s.signatureOf(f.source).Recv(), method.X)
	}

	for i, v := range s.parameters(f.source, call.Fun) {
		if i < len(call.Args) {
			pass(v, call.Args[i])
		}
	}

	if passesState {
		s.visitFunction(f.source, at)
	}
}

// checkTarget checks an expression that is modified, such as m[k], or m[k].Field in a map of pointers.
func (s *stateChecker) checkTarget(e ast.Expr, at token.Pos) {
	switch e := ast.Unparen(e).(type) {
	case *ast.IndexExpr:
		s.checkMap(e.X, at)
	case *ast.SelectorExpr:
		s.checkTarget(e.X, at)
	}
}

func (s *stateChecker) checkMap(e ast.Expr, at token.Pos) {
	path := s.pathOf(e)
	if path == "" || s.ignores(e.Pos()) || slices.ContainsFunc(s.replaced, func(part string) bool { return strings.HasPrefix(path, part) }) {
		return
	}
	if _, ok := s.info.TypeOf(e).Underlying().(*types.Map); ok {
		s.reportf(at, "the command modifies the map %s of its state, so the state differs after a restart; return an event and modify the map in Apply, or use maps.Clone", types.ExprString(e))
	}
}

// pathOf returns the part of the state that e refers to, or "".
func (s *stateChecker) pathOf(e ast.Expr) string {
	var outer, last string
	switch e := ast.Unparen(e).(type) {
	case *ast.Ident:
		if v := s.info.Uses[e]; v != nil {
			return s.paths[v]
		}
	case *ast.StarExpr:
		return s.pathOf(e.X)
	case *ast.UnaryExpr:
		return s.pathOf(e.X)
	case *ast.SelectorExpr:
		outer, last = s.pathOf(e.X), e.Sel.Name
	case *ast.IndexExpr:
		outer, last = s.pathOf(e.X), "[]"
	}

	if outer == "" {
		return ""
	}
	return outer + last + "."
}
