package roundtrip

import (
	"math"
	"reflect"
	"time"
	"unicode/utf8"
	"unsafe"
)

// maxInspected is the depth at which inspection gives up. It stops the walk of a
// cyclic value, and leaves the exact depth limit to the check of the encoding.
const maxInspected = 100

// maxEscape is the factor by which JSON escapes can lengthen a string.
const maxEscape = 6

// Copy returns the value that decoding the encoding of v would produce, without
// encoding it, and an estimate of its size in bytes. The result shares no mutable
// memory with v.
//
// ok is false if this shortcut does not apply: the codec is not the default, the
// type is not plain, v is unusual, or its encoding might exceed limit bytes. Use
// [Type.Encode] in that case, which also reports whether v is valid.
func (t *Type) Copy(c Codec, v any, limit int) (copied any, size int, ok bool) {
	in, ok := t.inspectValue(c, v)
	if !ok || in.size > limit/maxEscape {
		return nil, 0, false
	}
	return t.copyInspected(v, in), in.size, true
}

// MinSize returns a lower bound for the size of the encoding of v, without encoding it. It is 0 if the codec is not the
// default or the type is not plain.
func (t *Type) MinSize(c Codec, v any) int {
	var in inspection
	if c == nil && t.plain && reflect.TypeOf(v) == t.typ {
		in.inspect(t, reflect.ValueOf(v), 0)
	}
	return in.minSize
}

func (t *Type) inspectValue(c Codec, v any) (in inspection, ok bool) {
	if c != nil || !t.plain || reflect.TypeOf(v) != t.typ {
		return in, false
	}
	if t.fixed {
		return inspection{size: t.size}, true
	}

	if t.onlyStrings { // the most common kind of message
		in.size = t.size + scalarSize*len(t.fields)
		for _, f := range t.fields {
			s := reflect.ValueOf(v).Field(f.index).String()
			in.size += len(s)
			if !utf8.ValidString(s) {
				return in, false
			}
		}
		return in, true
	}
	ok = in.inspect(t, reflect.ValueOf(v), 0)
	return in, ok
}

func (t *Type) copyInspected(v any, in inspection) any {
	if !in.needsCopy {
		return v
	}
	out := reflect.New(t.typ).Elem()
	out.Set(reflect.ValueOf(v))
	t.clone(out)
	return out.Interface()
}

// inspection collects what inspect has found out about a value.
type inspection struct {
	size int
	// minSize counts the bytes of strings and the elements of slices.
	minSize int
	// needsCopy is set if the value refers to mutable memory, or contains a time
	// that is not in its decoded form.
	needsCopy bool
}

// inspect reports whether v, a value of a plain type, certainly survives JSON.
func (in *inspection) inspect(t *Type, v reflect.Value, depth int) bool {
	in.size += t.size
	if depth > maxInspected {
		return false
	}
	switch v.Kind() {
	case reflect.String:
		in.size += v.Len()
		in.minSize += v.Len()
		return utf8.ValidString(v.String())
	case reflect.Float32, reflect.Float64:
		f := v.Float()
		return !math.IsNaN(f) && !math.IsInf(f, 0) && (f != 0 || !math.Signbit(f))
	case reflect.Struct:
		return in.inspectStruct(t, v, depth)
	case reflect.Pointer:
		if v.IsNil() {
			return true
		}
		in.needsCopy = true
		return !isNil(v.Elem()) && in.inspect(t.elem, v.Elem(), depth+1) // JSON has only one null
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice { // an array may be omitted
			in.minSize += v.Len()
		}
		in.needsCopy = in.needsCopy || (v.Kind() == reflect.Slice && !v.IsNil())
		if t.elem.fixed {
			each := t.elem.size
			if t.elem.typ.Kind() == reflect.Uint8 {
				each = 1
			}
			in.size += v.Len() * each
			return true
		}
		for i := range v.Len() {
			if !in.inspect(t.elem, v.Index(i), depth+1) {
				return false
			}
		}
	case reflect.Map:
		return v.IsNil() || in.inspectMap(t, v, depth)
	}
	return true
}

func (in *inspection) inspectStruct(t *Type, v reflect.Value, depth int) bool {
	if len(t.fields) == 0 && !t.fixed {
		at, _ := reflect.TypeAssert[time.Time](v)
		decoded, ok := decodedTime(at)
		in.needsCopy = in.needsCopy || decoded != at // the representation matters
		return ok
	}
	for _, f := range t.fields {
		fv := v.Field(f.index)
		if (f.omitEmpty && isEmptyCollection(fv)) || !in.inspect(f.typ, fv, depth+1) {
			return false
		}
	}
	return true
}

func (in *inspection) inspectMap(t *Type, v reflect.Value, depth int) bool {
	in.needsCopy = true
	key, elem := reflect.New(t.key.typ).Elem(), reflect.New(t.elem.typ).Elem()
	for it := v.MapRange(); it.Next(); {
		key.SetIterKey(it)
		elem.SetIterValue(it)
		if !in.inspect(t.key, key, depth+1) || !in.inspect(t.elem, elem, depth+1) {
			return false
		}
	}
	return true
}

func isNil(v reflect.Value) bool {
	k := v.Kind()
	return (k == reflect.Pointer || k == reflect.Map || k == reflect.Slice) && v.IsNil()
}

// isEmptyCollection reports whether v is a map or slice that is empty but not nil.
func isEmptyCollection(v reflect.Value) bool {
	return (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && !v.IsNil() && v.Len() == 0
}

// decodedTime returns t as time.Time.UnmarshalJSON would. ok is false if RFC 3339
// cannot represent t exactly.
func decodedTime(t time.Time) (decoded time.Time, ok bool) {
	const day = 24 * 60 * 60
	_, offset := t.Zone()
	if year := t.Year(); year < 0 || year > 9999 || offset%60 != 0 || offset <= -day || offset >= day {
		return t, false
	}
	if offset == 0 {
		return t.UTC(), true
	}
	if t.IsZero() { // omitzero would drop its offset
		return t, false
	}
	if _, local := t.Local().Zone(); local == offset {
		return t.Local(), true
	}
	return t.In(time.FixedZone("", offset)), true
}

// clone replaces everything that v refers to with a copy, and its times with their
// decoded form. v must be addressable, and must have passed inspect.
func (t *Type) clone(v reflect.Value) {
	if t.fixed || isNil(v) {
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		if len(t.fields) == 0 {
			at := (*time.Time)(unsafe.Pointer(v.UnsafeAddr())) // avoids the allocations of Interface and Set
			*at, _ = decodedTime(*at)
		}
		for _, f := range t.fields {
			f.typ.clone(v.Field(f.index))
		}
	case reflect.Pointer:
		p := reflect.New(t.elem.typ)
		p.Elem().Set(v.Elem())
		t.elem.clone(p.Elem())
		v.Set(p)
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice {
			s := reflect.MakeSlice(t.typ, v.Len(), v.Len())
			reflect.Copy(s, v)
			v.Set(s)
		}
		for i := 0; !t.elem.fixed && i < v.Len(); i++ {
			t.elem.clone(v.Index(i))
		}
	case reflect.Map:
		m := reflect.MakeMapWithSize(t.typ, v.Len())
		key, elem := reflect.New(t.key.typ).Elem(), reflect.New(t.elem.typ).Elem()
		for it := v.MapRange(); it.Next(); {
			key.SetIterKey(it)
			elem.SetIterValue(it)
			t.elem.clone(elem)
			m.SetMapIndex(key, elem)
		}
		v.Set(m)
	}
}
