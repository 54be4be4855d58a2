package roundtrip

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
	"github.com/holdfast-go/holdfast/internal/encoding/valuediff"
)

// Difference is like valuediff.Compare, but a type with its own encoding may normalize
// its value. decoded is the result of encoding and decoding v.
func Difference(v, decoded any) *valuediff.Difference {
	d := valuediff.Compare(v, decoded)
	if d == nil || reflect.TypeOf(v) != reflect.TypeOf(decoded) {
		return d
	}
	var rules valuediff.Rules
	rules.Accept = func(a, b reflect.Value) bool { return sameByOwnEncoding(rules, a, b) }
	t := Of(reflect.TypeOf(v))
	v, _ = adjust(v)
	decoded, _ = adjust(decoded)
	return rules.Compare(t.holder(v), t.holder(decoded))
}

// sameByOwnEncoding reports whether the decoded value b differs from a only as the
// encoding methods of its type, or of its map keys, have decided.
func sameByOwnEncoding(rules valuediff.Rules, a, b reflect.Value) bool {
	switch {
	case a.Kind() == reflect.Pointer:
		return !a.IsNil() && b.IsNil() && encodesNothing(a)
	case a.Kind() == reflect.Interface || isTime(a.Type()):
		return false
	case hasOwnEncoding(a.Type()):
		return isNormalized(a, b)
	case a.Kind() == reflect.Map && hasOwnEncoding(a.Type().Key()):
		return sameByKeyText(rules, a, b)
	}
	return false
}

func hasOwnEncoding(typ reflect.Type) bool {
	return jsontype.EncodesItself(typ) || jsontype.DecodesItself(typ)
}

// encodesNothing reports whether the pointer p refers to a value whose encoding has no
// content, such as an SQL NULL, and which may therefore be decoded as a nil pointer.
func encodesNothing(p reflect.Value) bool {
	adjusted, _ := adjust(p.Interface())
	text, err := json.Marshal(adjusted)
	if err != nil {
		return false
	}
	if string(text) == "null" {
		return true
	}
	// JSON allocates an embedded struct only if one of its fields is present.
	return string(text) == "{}" && p.Elem().Kind() == reflect.Struct &&
		(p.Elem().IsZero() || valuediff.Rules{}.Locate(p.Elem(), reflect.New(p.Type().Elem()).Elem()) == nil)
}

// isNormalized reports whether b is the result of passing a through the encoding methods of its type.
// They may round the value, as a date type does when it drops the time of day.
func isNormalized(a, b reflect.Value) bool {
	typ := a.Type()
	if _, hidesFields := promotesEncoding(typ); hidesFields {
		return false
	}
	x, errX := marshalAt(a)
	y, errY := marshalAt(b)
	if errX != nil || errY != nil || isNamedConstant(a, x) {
		return false
	}
	if bytes.Equal(x, y) {
		return true
	}
	// encoding/json itself replaces invalid UTF-8, and rounds integers in interfaces.
	if !jsontype.DecodesItself(typ) || bytes.Contains(x, []byte(`\ufffd`)) || (!fitsFloats(x) && containsInterface(typ)) {
		return false
	}

	// b differs from this value if a method with a pointer receiver was not called.
	decoded := reflect.New(typ)
	return json.Unmarshal(x, decoded.Interface()) == nil && valuediff.Rules{}.Locate(decoded.Elem(), b) == nil
}

// containsInterface reports whether a value of typ can contain an interface.
func containsInterface(typ reflect.Type) bool {
	seen := map[reflect.Type]bool{}
	for queue := []reflect.Type{typ}; len(queue) > 0; queue = queue[1:] {
		next := queue[0]
		if seen[next] {
			continue
		}
		seen[next] = true
		switch next.Kind() {
		case reflect.Interface:
			return true
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			queue = append(queue, next.Elem())
		case reflect.Struct:
			for f := range next.Fields() {
				queue = append(queue, f.Type)
			}
		}
	}
	return false
}

// isNamedConstant reports whether v is an integer other than zero that is encoded
// as a name. If such a value changes, its marshaler has not rounded it but lacks a
// case for it.
func isNamedConstant(v reflect.Value, text []byte) bool {
	return (v.CanInt() || v.CanUint()) && !v.IsZero() && text[0] == '"' && !bytes.ContainsAny(text, "0123456789")
}

// isScalar reports whether v is encoded as a number, a string or null.
func isScalar(v reflect.Value) bool {
	text, err := marshalAt(v)
	return err == nil && text[0] != '{' && text[0] != '['
}

// sameByKeyText compares two maps whose keys have their own encoding. A lookup would
// not find a decoded key that has been normalized, such as a time that has lost the
// name of its zone.
func sameByKeyText(rules valuediff.Rules, a, b reflect.Value) bool {
	x, y := byKeyText(a), byKeyText(b)
	if len(x) != a.Len() || len(y) != a.Len() {
		return false
	}
	elems := Of(a.Type().Elem())
	for key, elem := range x {
		other, ok := y[key]
		if !ok || rules.Locate(elems.holder(elem), elems.holder(other)) != nil {
			return false
		}
	}
	return true
}

// byKeyText indexes the elements of a map by the encodings of their decoded keys. It
// omits the keys that do not survive.
func byKeyText(m reflect.Value) map[string]any {
	out, keys := map[string]any{}, Of(m.Type().Key())
	for key, elem := range m.Seq2() {
		if _, decoded, err := keys.verify(nil, key.Interface(), Message); err == nil {
			if text, err := json.Marshal(decoded); err == nil {
				out[string(text)] = elem.Interface()
			}
		}
	}
	return out
}

// sameWithoutOmitted reports whether the structs a and b differ only in fields that the option
// omitzero has omitted because of their IsZero method.
func sameWithoutOmitted(rules valuediff.Rules, a, b reflect.Value) bool {
	if a.Kind() != reflect.Struct {
		return false
	}
	rest, cleared := reflect.New(a.Type()).Elem(), false
	rest.Set(a)
	for f, v := range rest.Fields() {
		if _, options := jsonTag(f); !f.IsExported() || !strings.Contains(options, "omitzero") || v.IsZero() {
			continue
		}
		if _, hidesFields := promotesEncoding(element(f.Type)); hidesFields { // then so does IsZero
			continue
		}
		receiver := v
		if v.Kind() != reflect.Pointer {
			receiver = v.Addr()
		}
		if z, ok := reflect.TypeAssert[interface{ IsZero() bool }](receiver); ok && z.IsZero() {
			v.SetZero()
			cleared = true
		}
	}
	return cleared && rules.Locate(rest, b) == nil
}
