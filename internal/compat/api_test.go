package compat

import (
	"fmt"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

const module = "github.com/holdfast-go/holdfast"

// api tells what packages export, a fact a line, so that a program which compiles with
// one version compiles with each later one that has all its lines. What callers cannot
// see is left out: names of parameters, and which name of a type a source uses.
type api struct {
	// moved has the earlier names of types that an alias stands for today.
	moved map[*types.TypeName]string
	lines []string
}

// exported returns the facts about packages, sorted. A type of the record that is an
// alias today keeps its name everywhere; there is no record when one is made.
func exported(packages []*types.Package, record []string) []string {
	a := &api{moved: map[*types.TypeName]string{}}
	defined := map[string]bool{} // by the record, not as an alias
	for _, line := range record {
		words := strings.Fields(line)
		if _, known := defined[words[1]]; words[0] == "alias" || (words[0] == "type" && !known) {
			defined[words[1]] = words[0] == "type"
		}
	}

	for _, p := range packages {
		for _, name := range p.Scope().Names() {
			alias, _ := p.Scope().Lookup(name).(*types.TypeName)
			if alias == nil || !alias.IsAlias() || !alias.Exported() {
				continue
			}
			was := qualified(alias)
			if to, ok := types.Unalias(alias.Type()).(*types.Named); ok && to.TypeArgs() == nil && defined[was] && !defined[qualified(to.Obj())] {
				a.moved[to.Obj()] = was
			}
		}
	}

	for _, p := range packages {
		for _, name := range p.Scope().Names() {
			if token.IsExported(name) {
				a.object(p.Scope().Lookup(name))
			}
		}
	}
	slices.Sort(a.lines)
	return slices.Compact(a.lines)
}

// missing returns the facts of a record that hold no more.
func missing(record, now []string) []string {
	holds := map[string]bool{}
	for _, line := range now {
		holds[line] = true
	}
	return slices.DeleteFunc(slices.Clone(record), func(line string) bool {
		// A method of the value is one of the pointer too, and a field can be selected.
		return holds[line] || holds[strings.Replace(line, "method (*", "method (", 1)] || holds[strings.Replace(line, "promoted ", "field ", 1)]
	})
}

func (a *api) add(format string, args ...any) {
	a.lines = append(a.lines, fmt.Sprintf(format, args...))
}

func qualified(o types.Object) string {
	if o.Pkg() == nil {
		return o.Name()
	}
	path := o.Pkg().Path()
	if path == module {
		path = "holdfast"
	}
	return strings.TrimPrefix(path, module+"/") + "." + o.Name()
}

func (a *api) object(o types.Object) {
	name := qualified(o)
	switch o := o.(type) {
	case *types.Const:
		a.add("const %s %s = %s", name, a.text(o.Type()), o.Val().ExactString())
	case *types.Var:
		a.add("var %s %s", name, a.text(o.Type()))
	case *types.Func:
		a.add("func %s%s", name, a.signature(o.Signature()))
	case *types.TypeName:
		if o.IsAlias() {
			a.add("alias %s = %s", name, a.text(o.Type()))
		}
		a.define(name, types.Unalias(o.Type()))
	}
}

// define tells what a type is, under a name that may be an alias.
func (a *api) define(name string, t types.Type) {
	parameters := ""
	if named, ok := t.(*types.Named); ok && named.TypeArgs() == nil {
		parameters = a.parameters(named.TypeParams())
	}
	kind := a.text(t.Underlying())
	switch u := t.Underlying().(type) {
	case *types.Struct:
		kind = "struct"
		if types.Comparable(t) {
			a.add("comparable %s", name)
		}
		a.fields(name, t, u, "field")
	case *types.Interface:
		if sealed(u) { // only this module implements it, so it may get more methods
			kind = "sealed interface"
		}
	}
	a.add("type %s is %s%s", name, parameters, kind)
	a.methods(name, t)
}

// fields tells the exported fields of a struct, and those of what it embeds that can be
// selected.
func (a *api) fields(name string, whole types.Type, s *types.Struct, what string) {
	for f := range s.Fields() {
		if f.Exported() {
			if found, _, _ := types.LookupFieldOrMethod(whole, true, nil, f.Name()); found == f {
				a.add("%s %s.%s %s", what, name, f.Name(), a.text(f.Type()))
			}
		}
		if !f.Embedded() {
			continue
		}
		t := f.Type()
		if p, ok := t.Underlying().(*types.Pointer); ok {
			t = p.Elem()
		}
		if inner, ok := t.Underlying().(*types.Struct); ok && t != whole {
			a.fields(name, whole, inner, "promoted")
		}
	}
}

func (a *api) methods(name string, t types.Type) {
	value := types.NewMethodSet(t)
	all := value
	if !types.IsInterface(t) {
		all = types.NewMethodSet(types.NewPointer(t))
	}

	for m := range all.Methods() {
		if !m.Obj().Exported() {
			continue
		}
		star := "*"
		if value.Lookup(nil, m.Obj().Name()) != nil || locked(t) {
			star = ""
		}
		signature, ok := m.Type().(*types.Signature)
		if ok {
			a.add("method (%s%s) %s%s", star, name, m.Obj().Name(), a.signature(signature))
		}
	}
}

// locked reports whether a type has a lock, so that nobody may copy its values: users have
// a pointer, and with it all methods.
func locked(t types.Type) bool {
	if a, ok := t.Underlying().(*types.Array); ok {
		return locked(a.Elem()) // an empty one takes no memory
	}
	s, ok := t.Underlying().(*types.Struct)
	if !ok {
		return false
	}
	if m, _, _ := types.LookupFieldOrMethod(t, true, nil, "Lock"); m != nil {
		return true
	}

	for f := range s.Fields() {
		if locked(f.Type()) {
			return true
		}
	}
	return false
}

func sealed(i *types.Interface) bool {
	for m := range i.Methods() {
		if !m.Exported() {
			return true
		}
	}
	return false
}

func (a *api) parameters(list *types.TypeParamList) string {
	if list.Len() == 0 {
		return ""
	}
	var all []string
	for p := range list.TypeParams() {
		all = append(all, a.text(p.Constraint()))
	}
	return "[" + strings.Join(all, ", ") + "] "
}

func (a *api) signature(s *types.Signature) string {
	var in, out []string
	for v := range s.Params().Variables() {
		in = append(in, a.text(v.Type()))
	}
	if s.Variadic() {
		in[len(in)-1] = "..." + strings.TrimPrefix(in[len(in)-1], "[]")
	}

	for v := range s.Results().Variables() {
		out = append(out, a.text(v.Type()))
	}
	text := strings.TrimSuffix(a.parameters(s.TypeParams()), " ") + "(" + strings.Join(in, ", ") + ")"
	switch len(out) {
	case 0:
		return text
	case 1:
		return text + " " + out[0]
	}
	return text + " (" + strings.Join(out, ", ") + ")"
}

// text writes a type, a type parameter by its place.
func (a *api) text(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		if t.Kind() == types.UnsafePointer {
			return "unsafe.Pointer"
		}
		return types.Typ[t.Kind()].Name() // byte is uint8
	case *types.TypeParam:
		return fmt.Sprintf("$%d", t.Index())
	case *types.Named:
		name, ok := a.moved[t.Obj()]
		if !ok {
			name = qualified(t.Obj())
		}
		var args []string
		for arg := range t.TypeArgs().Types() {
			args = append(args, a.text(arg))
		}
		if len(args) > 0 {
			name += "[" + strings.Join(args, ", ") + "]"
		}
		return name
	case *types.Pointer:
		return "*" + a.text(t.Elem())
	case *types.Slice:
		return "[]" + a.text(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), a.text(t.Elem()))
	case *types.Map:
		return "map[" + a.text(t.Key()) + "]" + a.text(t.Elem())
	case *types.Chan:
		return map[types.ChanDir]string{types.SendRecv: "chan ", types.SendOnly: "chan<- ", types.RecvOnly: "<-chan "}[t.Dir()] + "(" + a.text(t.Elem()) + ")"
	case *types.Signature:
		return "func" + a.signature(t)
	case *types.Struct:
		var fields []string
		for f := range t.Fields() {
			fields = append(fields, f.Name()+" "+a.text(f.Type()))
		}
		return "struct{" + strings.Join(fields, "; ") + "}"
	case *types.Interface:
		return a.contract(t)
	case *types.Union:
		var terms []string
		for term := range t.Terms() {
			tilde := ""
			if term.Tilde() {
				tilde = "~"
			}
			terms = append(terms, tilde+a.text(term.Type()))
		}
		return strings.Join(terms, " | ")
	default:
		return t.String()
	}
}

// contract writes all that an implementation of an interface must have.
func (a *api) contract(i *types.Interface) string {
	var parts []string
	for m := range i.Methods() {
		parts = append(parts, m.Name()+a.signature(m.Signature()))
	}
	for t := range i.EmbeddedTypes() {
		if u, ok := t.Underlying().(*types.Interface); !ok || !u.IsMethodSet() {
			parts = append(parts, a.text(t))
		}
	}
	if len(parts) == 0 {
		return "any"
	}
	slices.Sort(parts)
	return "interface{" + strings.Join(parts, "; ") + "}"
}
