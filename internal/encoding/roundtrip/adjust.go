package roundtrip

import (
	"encoding/json"
	"reflect"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// JSON cannot represent a few ordinary values, but can represent a value with the
// same meaning. Such values are adjusted before they are encoded:
//
//   - A pointer to a nil slice or map would be decoded as a nil pointer, which often
//     means "not set". It becomes a pointer to an empty slice or map.
//   - A time whose offset has seconds would be decoded as a different instant. Most
//     zones have such an offset before about 1900, and so at the zero time. The
//     offset is truncated to minutes, or dropped if the time is zero.
//   - An empty json.RawMessage cannot be encoded. It becomes nil.

// NeedsAdjustment reports whether Encode replaces a part of v with an equivalent
// value. Its encoding then differs from the result of [Marshal].
func NeedsAdjustment(v any) bool {
	_, changed := adjust(v)
	return changed
}

// adjust returns the adjusted form of v, and reports whether it differs from v. It
// does not modify v.
func adjust(v any) (adjusted any, changed bool) {
	if out := (adjuster{}).adjustValue(reflect.ValueOf(v)); out.IsValid() {
		return out.Interface(), true
	}
	return v, false
}

// adjuster records the result for each pointer, map and slice, because a value may be cyclic.
type adjuster map[reference]reflect.Value

type reference struct {
	alias

	length int
}

// adjustValue returns an adjusted copy of v, or the zero Value if v needs no adjustment.
func (a adjuster) adjustValue(v reflect.Value) (out reflect.Value) {
	switch {
	case !v.IsValid() || isNil(v):
		return out
	case isTime(v.Type()):
		return adjustTime(v)
	case v.Type() == reflect.TypeFor[json.RawMessage]() && v.Len() == 0:
		return reflect.Zero(v.Type())
	case v.Kind() != reflect.Pointer && jsontype.EncodesItself(v.Type()):
		return out
	}

	// Remember each reference before following it, so that cycles terminate and shared values stay shared.
	if k := v.Kind(); k == reflect.Pointer || k == reflect.Map || k == reflect.Slice {
		ref := reference{alias: alias{v.UnsafePointer(), v.Type()}}
		if k == reflect.Slice {
			ref.length = v.Len()
		}
		if known, ok := a[ref]; ok {
			return known
		}
		a[ref] = out
		defer func() { a[ref] = out }()
	}

	switch v.Kind() {
	case reflect.Interface:
		return a.adjustValue(v.Elem())
	case reflect.Pointer:
		return a.adjustPointer(v)
	case reflect.Struct:
		return a.adjustStruct(v)
	case reflect.Slice, reflect.Array:
		return a.adjustList(v)
	case reflect.Map:
		return a.adjustMap(v)
	}
	return out
}

func adjustTime(v reflect.Value) reflect.Value {
	at, _ := reflect.TypeAssert[time.Time](v)
	switch _, offset := at.Zone(); {
	case offset%60 == 0:
		return reflect.Value{}
	case at.IsZero():
		return reflect.ValueOf(time.Time{})
	default:
		return reflect.ValueOf(at.In(time.FixedZone("", offset-offset%60)))
	}
}

func (a adjuster) adjustPointer(v reflect.Value) reflect.Value {
	var elem reflect.Value
	switch e := v.Elem(); {
	case !isNilCollection(e):
		elem = a.adjustValue(e)
	case e.Kind() == reflect.Map:
		elem = reflect.MakeMap(e.Type())
	default:
		elem = reflect.MakeSlice(e.Type(), 0, 0)
	}
	if !elem.IsValid() {
		return elem
	}
	p := reflect.New(v.Type().Elem())
	p.Elem().Set(elem)
	return p.Convert(v.Type())
}

// isNilCollection reports whether v is a nil slice or map without its own encoding.
func isNilCollection(v reflect.Value) bool {
	return v.Kind() != reflect.Pointer && isNil(v) && !jsontype.EncodesItself(v.Type())
}

func (a adjuster) adjustStruct(v reflect.Value) reflect.Value {
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	if !a.setFields(out) {
		return reflect.Value{}
	}
	return out
}

// setFields adjusts the fields of an addressable struct, and reports whether any has changed.
func (a adjuster) setFields(v reflect.Value) (changed bool) {
	for f, fv := range v.Fields() {
		switch {
		case isExcluded(f):
		case f.IsExported():
			if adjusted := a.adjustValue(fv); adjusted.IsValid() {
				fv.Set(adjusted)
				changed = true
			}
		case f.Anonymous && fv.Kind() == reflect.Struct:
			changed = a.setFields(fv) || changed
		}
	}
	return changed
}

func (a adjuster) adjustList(v reflect.Value) (out reflect.Value) {
	if Of(v.Type().Elem()).fixed {
		return out
	}
	for i := range v.Len() {
		adjusted := a.adjustValue(v.Index(i))
		if !adjusted.IsValid() {
			continue
		}
		if !out.IsValid() {
			out = reflect.New(v.Type()).Elem()
			if v.Kind() == reflect.Slice {
				out.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
			}
			reflect.Copy(out, v)
		}
		out.Index(i).Set(adjusted)
	}
	return out
}

func (a adjuster) adjustMap(v reflect.Value) reflect.Value {
	out, changed := reflect.MakeMapWithSize(v.Type(), v.Len()), false
	for key, elem := range v.Seq2() {
		if adjusted := a.adjustValue(key); adjusted.IsValid() {
			key, changed = adjusted, true
		}
		if adjusted := a.adjustValue(elem); adjusted.IsValid() {
			elem, changed = adjusted, true
		}
		out.SetMapIndex(key, elem)
	}
	if !changed || out.Len() != v.Len() {
		return reflect.Value{}
	}
	return out
}
