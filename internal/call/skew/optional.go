package skew

import (
	"reflect"
	"slices"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// A pointer to 0 or false is a field that its caller has set, but its JSON looks like a field that was left empty. The
// caller therefore lists such fields in its Claim.

// HasOptionals reports whether a type has a field that is a pointer.
func HasOptionals(typ reflect.Type) bool {
	for s := range jsontype.Structs(typ) {
		if slices.ContainsFunc(jsontype.Fields(s), func(f jsontype.Field) bool { return f.Type.Kind() == reflect.Pointer }) {
			return true
		}
	}
	return false
}

// appendOptionals adds the paths of the pointer fields in v that are not nil, as package shape writes them.
func appendOptionals(paths []string, prefix string, v reflect.Value) []string {
	if jsontype.EncodesItself(v.Type()) {
		return paths
	}

	switch v.Kind() { // all other kinds have no fields
	case reflect.Pointer:
		if !v.IsNil() {
			paths = appendOptionals(paths, prefix, v.Elem())
		}
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			paths = appendOptionals(paths, prefix, v.Index(i))
		}
	case reflect.Map:
		for _, element := range v.Seq2() {
			paths = appendOptionals(paths, prefix+"*.", element)
		}
	case reflect.Struct:
		for _, f := range jsontype.Fields(v.Type()) {
			field, err := v.FieldByIndexErr(f.Index)
			if err != nil { // it is promoted through a nil pointer
				continue
			}
			if field.Kind() == reflect.Pointer && !field.IsNil() && !slices.Contains(paths, prefix+f.Name) {
				paths = append(paths, prefix+f.Name)
			}
			paths = appendOptionals(paths, prefix+f.Name+".", field)
		}
	}
	return paths
}
