package codec

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
)

// LosesFields returns an error if MarshalValue, as JSON, would silently omit a field of a type.
func LosesFields(what string, typ reflect.Type) error {
	if path := unexported(typ, 8); path != "" {
		return fmt.Errorf("%s %v would lose its unexported field %s: export it, implement json.Marshaler, or set a Codec", what, typ, path)
	}
	return nil
}

// unexported returns the path of an unexported field, "" for none. It searches at most depth levels.
func unexported(typ reflect.Type, depth int) string {
	if depth == 0 || encodesItself(typ) || encodesItself(reflect.PointerTo(typ)) {
		return ""
	}
	switch typ.Kind() { // all other kinds have no fields
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return unexported(typ.Elem(), depth-1)
	case reflect.Struct:
		for f := range typ.Fields() {
			if f.Tag.Get("json") == "-" {
				continue // omitted on purpose
			}
			if !f.IsExported() && !f.Anonymous {
				return f.Name
			}
			if path := unexported(f.Type, depth-1); path != "" {
				return f.Name + "." + path
			}
		}
	}
	return ""
}

// encodesItself reports whether a type has its own encoding.
func encodesItself(typ reflect.Type) bool {
	if typ.Implements(reflect.TypeFor[json.Marshaler]()) || typ.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		return true
	}
	// Generated protobuf messages have this method, and unexported fields.
	_, isProto := typ.MethodByName("ProtoReflect")
	return isProto
}
