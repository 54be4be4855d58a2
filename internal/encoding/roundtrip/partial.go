package roundtrip

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// partialProblem explains why JSON preserves only some ordinary values of typ, such as
// those in which a certain field is zero. It returns "" if there is no such problem.
func partialProblem(typ reflect.Type, addressable bool) string {
	switch {
	case typ.Kind() == reflect.Pointer:
		if codec.IsOpaque(typ) && !jsontype.EncodesItself(typ) {
			return fmt.Sprintf("has the type %v, a message without exported fields, which works only outside of other values or in a sharding.Binary", typ)
		}
	case typ.Kind() == reflect.Interface, jsontype.DecodesItself(typ):
	case jsontype.EncodesItself(typ):
		if used := addressable || jsontype.IsMarshaler(typ); !decodesByDefault(typ) && (used || hasUnexported(typ)) {
			return fmt.Sprintf("has the type %v, which has a marshaling method but no unmarshaling method", typ)
		}
	case typ.Kind() == reflect.Map:
		if !isKey(typ.Key()) {
			return fmt.Sprintf("has keys of type %v, which JSON cannot encode and decode", typ.Key())
		}
	case typ.Kind() == reflect.Struct:
		return lostField(typ, nil, jsontype.Fields(typ), nil)
	}
	return ""
}

func hasUnexported(typ reflect.Type) bool {
	return typ.Kind() == reflect.Struct && slices.ContainsFunc(slices.Collect(typ.Fields()), func(f reflect.StructField) bool {
		return !f.IsExported() && !f.Anonymous && !isExcluded(f)
	})
}

// decodesByDefault reports whether encoding/json can read what the marshaling method of
// typ writes, judging by the zero value. Additional members do no harm, unless a field
// is missing and so has probably been renamed.
func decodesByDefault(typ reflect.Type) (ok bool) {
	defer func() {
		if recover() != nil { // the method does not accept a zero value
			ok = true
		}
	}()

	text, err := json.Marshal(reflect.New(typ).Interface())
	if err != nil {
		return true
	}
	if json.Unmarshal(text, reflect.New(typ).Interface()) != nil {
		return false
	}

	var members map[string]json.RawMessage
	if typ.Kind() != reflect.Struct || json.Unmarshal(text, &members) != nil {
		return true
	}
	fields, additional := slices.Clone(jsontype.Fields(typ)), false
	for name := range members {
		f, found := jsontype.Find(fields, name)
		additional = additional || !found
		fields = slices.DeleteFunc(fields, func(other jsontype.Field) bool { return other.Name == f.Name })
	}
	missing := hasUnexported(typ) || slices.ContainsFunc(fields, func(f jsontype.Field) bool { return !f.Omitted && !f.Indirect })
	return !missing || (!additional && len(members) > 0)
}

// isKey reports whether encoding/json can encode and decode typ as the key of a map.
func isKey(typ reflect.Type) bool {
	zero := reflect.Zero(typ)
	return typ.Kind() == reflect.String || zero.CanInt() || zero.CanUint() ||
		(jsontype.WritesText(typ) && jsontype.Implements[encoding.TextUnmarshaler](typ))
}

// lostField describes an exported field of the struct typ that is not among the members
// of its JSON object. typ is embedded at index in the types outer.
func lostField(typ reflect.Type, index []int, members []jsontype.Field, outer []reflect.Type) string {
	for f := range typ.Fields() {
		at := slices.Concat(index, f.Index)
		embedded := f.Anonymous && element(f.Type).Kind() == reflect.Struct
		switch {
		case isExcluded(f), !f.IsExported() && !embedded:
		case !f.IsExported() && f.Type.Kind() == reflect.Pointer:
			return fmt.Sprintf("embeds a pointer to the unexported type %v, which JSON cannot allocate", f.Type.Elem())
		case slices.ContainsFunc(members, func(m jsontype.Field) bool { return slices.Equal(m.Index, at) }):
		case !embedded || slices.Contains(outer, element(f.Type)):
			return fmt.Sprintf("has a field %s that JSON omits because another field has the same name", f.Name)
		default:
			if problem := lostField(element(f.Type), at, members, append(slices.Clip(outer), typ)); problem != "" {
				return problem
			}
		}
	}
	return ""
}
