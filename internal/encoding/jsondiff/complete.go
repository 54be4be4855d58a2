package jsondiff

import (
	"reflect"
	"slices"
	"sync"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// Complete returns the text of a value with all fields of its type. Fields that were omitted because they are
// empty are added as null, so they are empty again when the text is read. Thus the text shows which fields
// the writing program had. Fields whose types encode themselves are not added, because such a type may not
// accept null.
func Complete(text []byte, typ reflect.Type) []byte {
	if !omits(typ) {
		return text
	}
	v, ok := parse(text)
	if !ok {
		return text
	}
	v.complete(typ)
	return v.append(make([]byte, 0, len(text)+64), nil)
}

func (v *value) complete(typ reflect.Type) {
	typ = element(typ)
	in := inside(typ)
	for i := range v.items {
		v.items[i].complete(in)
	}
	if v.kind != object {
		return
	}
	fields := fieldsOf(typ)
	for i := range v.members {
		m := &v.members[i]
		if in != nil {
			m.value.complete(in)
		} else {
			m.value.complete(fields.typeOf(m.name))
		}
	}
	for _, f := range fields {
		if f.Indirect || f.encodesItself || v.find(f.Name) != nil {
			continue
		}
		v.add(f.Name, "null")
	}
}

// omitting caches whether a type omits fields.
var omitting sync.Map //nolint:gochecknoglobals // a cache of properties of types

// omits reports whether a type omits empty fields in JSON.
func omits(typ reflect.Type) bool {
	if typ == nil {
		return false
	}
	if known, ok := omitting.Load(typ); ok {
		return known == true
	}
	found := leavesOut(typ, map[reflect.Type]bool{})
	omitting.Store(typ, found)
	return found
}

func leavesOut(typ reflect.Type, seen map[reflect.Type]bool) bool {
	typ = element(typ)
	if typ == nil || seen[typ] {
		return false
	}
	seen[typ] = true
	if in := inside(typ); in != nil {
		return leavesOut(in, seen)
	}
	if typ.Kind() != reflect.Struct || jsontype.EncodesItself(typ) {
		return false
	}
	return slices.ContainsFunc(jsontype.Fields(typ), func(f jsontype.Field) bool { return f.Omitted || leavesOut(f.Type, seen) })
}
