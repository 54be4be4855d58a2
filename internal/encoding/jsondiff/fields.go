package jsondiff

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// field is a field of a struct, with its name in JSON.
type field struct {
	name  string
	typ   reflect.Type
	index []int // as for reflect.Value.FieldByIndex
	// behind: the field is in an embedded pointer, and does not exist if that is nil.
	behind bool
	// itself: its type has its own encoding.
	itself bool
}

type fields []field

// structs and readStructs cache the fields of types.
var structs, readStructs sync.Map //nolint:gochecknoglobals // caches of properties of types

// fieldsOf returns the fields of a struct type in the order in which they are written. It returns nil for all
// other types, and for those with their own encoding.
func fieldsOf(typ reflect.Type) fields { return cached(&structs, typ, encodesItself) }

// fieldsRead is fieldsOf, but returns nil for types with their own decoding instead.
func fieldsRead(typ reflect.Type) fields { return cached(&readStructs, typ, decodesItself) }

func cached(structs *sync.Map, typ reflect.Type, itself func(reflect.Type) bool) fields {
	if typ == nil || typ.Kind() != reflect.Struct {
		return nil
	}
	if known, ok := structs.Load(typ); ok {
		fs, _ := known.(fields) // nothing else is stored
		return fs
	}
	var fs fields
	if !itself(typ) {
		fs = fs.add(typ, nil, false)
	}
	structs.Store(typ, fs)
	return fs
}

// maxEmbedded limits the depth, because types can embed themselves.
const maxEmbedded = 8

func (fs fields) add(typ reflect.Type, outer []int, behind bool) fields {
	for f := range typ.Fields() {
		index := slices.Concat(outer, f.Index)
		tag := f.Tag.Get("json")
		name, _, _ := strings.Cut(tag, ",")
		inner := element(f.Type)
		switch {
		case tag == "-":
		case f.Anonymous && name == "" && inner.Kind() == reflect.Struct:
			if len(outer) < maxEmbedded {
				fs = fs.add(inner, index, behind || f.Type.Kind() == reflect.Pointer)
			}
		case f.IsExported():
			name = cmp.Or(name, f.Name)
			i := slices.IndexFunc(fs, func(have field) bool { return have.name == name })
			if i >= 0 && len(fs[i].index) <= len(index) {
				continue // the outer field hides this one
			}
			if i >= 0 {
				fs = slices.Delete(fs, i, i+1)
			}
			fs = append(fs, field{name, f.Type, index, behind, encodesItself(inner)})
		}
	}
	return fs
}

// find returns the index of a field, or -1. It searches like encoding/json: by the exact name, or else
// ignoring case.
func (fs fields) find(name string) int {
	if i := slices.IndexFunc(fs, func(f field) bool { return f.name == name }); i >= 0 {
		return i
	}
	return slices.IndexFunc(fs, func(f field) bool { return strings.EqualFold(f.name, name) })
}

// typeOf returns the type of a field, nil if there is none.
func (fs fields) typeOf(name string) reflect.Type {
	if i := fs.find(name); i >= 0 {
		return fs[i].typ
	}
	return nil
}

// element returns the type without pointers.
func element(typ reflect.Type) reflect.Type {
	for typ != nil && typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	return typ
}

// inside returns the element type of a list or a map, nil for other types.
func inside(typ reflect.Type) reflect.Type {
	if typ == nil {
		return nil
	}
	switch typ.Kind() { // all others have no items in JSON
	case reflect.Slice, reflect.Array, reflect.Map:
		return typ.Elem()
	}
	return nil
}

func encodesItself(typ reflect.Type) bool {
	for _, t := range []reflect.Type{typ, reflect.PointerTo(typ)} {
		if t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
			return true
		}
	}
	return false
}

func decodesItself(typ reflect.Type) bool {
	p := reflect.PointerTo(typ)
	return p.Implements(reflect.TypeFor[json.Unmarshaler]()) || p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}
