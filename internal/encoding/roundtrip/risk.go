package roundtrip

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// Test kits do not fail on the following warnings, because many values of such fields work.
var (
	errUntyped = errors.New("numbers are decoded as float64, and structs and integers that do not fit a float64 are rejected")
	errPartial = errors.New("values that would lose data are rejected")
)

// AppendRisk appends a warning to list if typ has a field whose ordinary values the
// default codec would damage, so that Encode would reject them. what describes the
// use of the type, such as `request of method "pay"`.
func AppendRisk(list []error, what string, typ reflect.Type) []error {
	if Of(typ).plain || Of(typ).message {
		return list
	}
	w := riskWalk{root: typ, seen: map[position]bool{}}
	w.walk("", typ, false)
	if found := cmp.Or(w.broken, w.partial, w.untyped); found != nil {
		list = append(list, fmt.Errorf("%s: %w", what, found))
	}
	return list
}

// Serious joins the warnings on which a test kit fails. It returns nil if there are none.
func Serious(warnings []error) error {
	return errors.Join(slices.DeleteFunc(slices.Clone(warnings), func(w error) bool {
		return errors.Is(w, errUntyped) || errors.Is(w, errPartial)
	})...)
}

// riskWalk keeps the first finding of each severity.
type riskWalk struct {
	root                     reflect.Type
	seen                     map[position]bool
	broken, partial, untyped *Error
}

type position struct {
	typ         reflect.Type
	addressable bool
}

func (w *riskWalk) walk(path string, typ reflect.Type, addressable bool) {
	if w.broken != nil || w.seen[position{typ, addressable}] {
		return
	}
	w.seen[position{typ, addressable}] = true
	report := func(path, problem string) *Error {
		return &Error{Type: w.root, Field: strings.TrimPrefix(path, "."), Problem: problem}
	}
	if problem := typeProblem(typ, addressable); problem != "" {
		w.broken = report(path, problem)
		return
	}
	if problem := partialProblem(typ, addressable); problem != "" && w.partial == nil {
		w.partial = report(path, problem)
		w.partial.Err = errPartial
	}
	if typ.Kind() != reflect.Pointer && hasOwnEncoding(typ) || codec.IsMessage(typ) {
		return
	}
	switch typ.Kind() {
	case reflect.Interface:
		if w.untyped == nil {
			w.untyped = report(path, "has no static type")
			w.untyped.Err = errUntyped
		}
	case reflect.Pointer:
		w.walk(path, typ.Elem(), true)
	case reflect.Slice, reflect.Array, reflect.Map:
		w.walk(path+"[]", typ.Elem(), typ.Kind() == reflect.Slice || typ.Kind() == reflect.Array && addressable)
	case reflect.Struct:
		for f := range typ.Fields() {
			switch {
			case omitted(f), f.Name == "_", w.broken != nil:
			case f.IsExported() || f.Anonymous && element(f.Type).Kind() == reflect.Struct:
				w.walk(path+"."+f.Name, f.Type, addressable)
			default:
				w.broken = report(path+"."+f.Name, "is unexported and would be lost; export it, or define the encoding of its type")
			}
		}
	}
}

// typeProblem explains why JSON cannot preserve the ordinary values of typ itself,
// regardless of the types that it contains. It returns "" if JSON can.
func typeProblem(typ reflect.Type, addressable bool) string {
	switch typ.Kind() {
	case reflect.Pointer:
		return ""
	case reflect.Interface:
		if typ.NumMethod() > 0 {
			return fmt.Sprintf("has the interface type %v, which JSON cannot decode; use a concrete type, or a struct with one pointer field per variant", typ)
		}
		return ""
	case reflect.Chan, reflect.Func, reflect.UnsafePointer, reflect.Complex64, reflect.Complex128:
		if !jsontype.EncodesItself(typ) {
			return fmt.Sprintf("has the type %v, which JSON cannot encode", typ)
		}
	}
	if !addressable && jsontype.EncodesItself(typ) && !jsontype.IsMarshaler(typ) && jsontype.DecodesItself(typ) {
		return fmt.Sprintf("has the type %v, whose marshaling method has a pointer receiver; use *%v", typ, typ)
	}
	if embedded, ok := promotesEncoding(typ); ok {
		return fmt.Sprintf("embeds %v, whose marshaling method hides the other fields; give that field a name", embedded)
	}
	return ""
}

// promotesEncoding returns the embedded type whose marshaling method encodes the
// struct typ, if typ has further fields. Reflection does not distinguish promoted
// methods from declared ones, so it compares the encodings of the zero values.
func promotesEncoding(typ reflect.Type) (embedded reflect.Type, ok bool) {
	if typ.Kind() != reflect.Struct || typ.NumField() < 2 || !jsontype.EncodesItself(typ) {
		return nil, false
	}
	defer func() {
		if recover() != nil { // the method does not accept a zero value
			ok = false
		}
	}()
	outer, err := json.Marshal(reflect.New(typ).Interface())
	for f := range typ.Fields() {
		if err == nil && f.Anonymous && jsontype.EncodesItself(f.Type) {
			if inner, err := json.Marshal(reflect.New(f.Type).Interface()); err == nil && bytes.Equal(inner, outer) {
				return f.Type, true
			}
		}
	}
	return nil, false
}
