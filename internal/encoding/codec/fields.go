package codec

import (
	"fmt"
	"reflect"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// LosesFields returns an error if MarshalValue, as JSON, would silently omit a field of a type.
func LosesFields(what string, typ reflect.Type) error {
	if path := findUnexported(typ, 8); path != "" {
		return fmt.Errorf("%s %v would lose its unexported field %s: export it, implement json.Marshaler, or set a Codec", what, typ, path)
	}
	return nil
}

// findUnexported returns the path of an unexported field, "" for none. It searches at most depth levels.
func findUnexported(typ reflect.Type, depth int) string {
	if depth == 0 || jsontype.EncodesItself(typ) || hasProtoReflect(typ) || hasProtoReflect(reflect.PointerTo(typ)) {
		return ""
	}
	switch typ.Kind() { // all other kinds have no fields
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return findUnexported(typ.Elem(), depth-1)
	case reflect.Struct:
		for f := range typ.Fields() {
			if f.Tag.Get("json") == "-" {
				continue // omitted on purpose
			}
			if !f.IsExported() && !f.Anonymous {
				return f.Name
			}
			if path := findUnexported(f.Type, depth-1); path != "" {
				return f.Name + "." + path
			}
		}
	}
	return ""
}

// hasProtoReflect reports whether typ is a generated protobuf message, whose unexported fields hold no data.
func hasProtoReflect(typ reflect.Type) bool {
	_, ok := typ.MethodByName("ProtoReflect")
	return ok
}
