package jsondiff

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// WithoutEmptyFields returns text, the encoding of request, without the struct fields that are empty.
// The result stays the same when the request's type gains or loses an empty field. Text that is not
// JSON is returned unchanged.
func WithoutEmptyFields(text []byte, request any, marshal func(any) ([]byte, error)) []byte {
	v, ok := parse(text)
	if !ok {
		return text
	}
	e := empties{marshal: marshal, zeros: map[reflect.Type]map[string]string{}, numbers: map[emptyField]int{}}
	e.find(&v, reflect.TypeOf(request))
	return v.append(nil, slices.Repeat([]bool{true}, len(e.numbers)))
}

var digestStructs sync.Map //nolint:gochecknoglobals // a cache of properties of types

// digestFields is like fieldsOf, but is used to decide whether two requests are the same. Stored digests
// depend on its result, so it must not change where it differs from encoding/json: the first of two
// fields at the same depth wins, any tag is a valid name, and unexported embedded structs with a name are
// skipped. The only consequence is that zero values in such fields are recognized without their type.
func digestFields(typ reflect.Type) fields {
	return cachedFields(&digestStructs, typ, isOpaqueInDigest, func(typ reflect.Type) fields { return fields(nil).addForDigest(typ, nil) })
}

// isOpaqueInDigest is like jsontype.EncodesItself, but ignores the methods that only some versions of Go call.
func isOpaqueInDigest(typ reflect.Type) bool {
	return jsontype.Implements[json.Marshaler](typ) || jsontype.Implements[encoding.TextMarshaler](typ)
}

// maxEmbedded limits the depth of addForDigest, because types can embed themselves.
const maxEmbedded = 8

func (fs fields) addForDigest(typ reflect.Type, outer []int) fields {
	for f := range typ.Fields() {
		index, tag := slices.Concat(outer, f.Index), f.Tag.Get("json")
		name, _, _ := strings.Cut(tag, ",")
		switch inner := derefType(f.Type); {
		case tag == "-":
		case f.Anonymous && name == "" && inner.Kind() == reflect.Struct:
			if len(outer) < maxEmbedded {
				fs = fs.addForDigest(inner, index)
			}
		case f.IsExported():
			name = cmp.Or(name, f.Name)
			fs = slices.DeleteFunc(fs, func(have field) bool { return have.Name == name && len(have.Index) > len(index) })
			if !slices.ContainsFunc(fs, func(have field) bool { return have.Name == name }) {
				fs = append(fs, field{Field: jsontype.Field{Name: name, Type: f.Type, Index: index}})
			}
		}
	}
	return fs
}
