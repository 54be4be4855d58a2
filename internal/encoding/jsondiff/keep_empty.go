package jsondiff

import (
	"encoding/json"
	"reflect"
	"strconv"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// KeepEmpty adds the empty maps and slices of v that omitempty has dropped from
// text, which is the JSON encoding of v. Without them, they would be decoded as
// nil, and writing to such a map would panic.
func KeepEmpty(text []byte, v reflect.Value) []byte {
	if !mayHaveEmpty(v, maxSearchDepth) {
		return text
	}
	parsed, ok := parse(text)
	if !ok || !parsed.keepEmpty(v) {
		return text
	}
	return parsed.append(make([]byte, 0, len(text)+64), nil)
}

// maxSearchDepth stops the search in a cycle, which an omitted field may contain.
const maxSearchDepth = 32

// mayHaveEmpty returns false only if keepEmpty would add nothing for v. It is much cheaper than parsing the text.
func mayHaveEmpty(v reflect.Value, depth int) bool {
	if depth == 0 {
		return true
	}
	if !v.IsValid() || !omitsEmpty(v.Type()) {
		return false
	}

	switch v.Kind() {
	case reflect.Pointer:
		return mayHaveEmpty(v.Elem(), depth-1)
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			if mayHaveEmpty(v.Index(i), depth-1) {
				return true
			}
		}
	case reflect.Map:
		for _, item := range v.Seq2() {
			if mayHaveEmpty(item, depth-1) {
				return true
			}
		}
	case reflect.Struct:
		for _, f := range fieldsOf(v.Type()) {
			if fv, err := v.FieldByIndexErr(f.Index); err == nil && (emptyText(fv) != "" || mayHaveEmpty(fv, depth-1)) {
				return true
			}
		}
	}
	return false
}

// keepEmpty reports whether it has added a member.
func (v *value) keepEmpty(from reflect.Value) (added bool) {
	for from.Kind() == reflect.Pointer {
		from = from.Elem()
	}
	if !from.IsValid() || !omitsEmpty(from.Type()) || jsontype.EncodesItself(from.Type()) {
		return false
	}

	switch from.Kind() {
	case reflect.Slice, reflect.Array:
		for i := range min(len(v.items), from.Len()) {
			added = v.items[i].keepEmpty(from.Index(i)) || added
		}
	case reflect.Map:
		for key, item := range from.Seq2() {
			if m := v.findExact(keyName(key)); m != nil {
				added = m.keepEmpty(item) || added
			}
		}
	case reflect.Struct:
		for _, f := range fieldsOf(from.Type()) {
			fv, err := from.FieldByIndexErr(f.Index)
			if err != nil || v.kind != object { // behind a nil embedded pointer
				continue
			}
			if m := v.findExact(f.Name); m != nil {
				added = m.keepEmpty(fv) || added
			} else if text := emptyText(fv); text != "" && !f.encodesItself {
				v.add(f.Name, text)
				added = true
			}
		}
	}
	return added
}

// emptyText returns the JSON text of an empty, non-nil map or slice, and "" for
// all other values.
func emptyText(v reflect.Value) string {
	switch {
	case (v.Kind() != reflect.Map && v.Kind() != reflect.Slice) || v.IsNil() || v.Len() > 0:
		return ""
	case v.Kind() == reflect.Map:
		return "{}"
	}
	return "[]"
}

// keyName returns the member name that encoding/json uses for a map key.
func keyName(key reflect.Value) string {
	switch {
	case key.Kind() == reflect.String:
		return key.String()
	case jsontype.WritesText(key.Type()):
	case key.CanInt():
		return strconv.FormatInt(key.Int(), 10)
	case key.CanUint():
		return strconv.FormatUint(key.Uint(), 10)
	}

	// The names of other keys depend on the version of Go, so ask the encoder.
	single := reflect.MakeMap(reflect.MapOf(key.Type(), reflect.TypeFor[bool]()))
	single.SetMapIndex(key, reflect.ValueOf(true))
	text, _ := json.Marshal(single.Interface()) // it succeeded when the whole map was encoded
	if v, ok := parse(text); ok && len(v.members) == 1 {
		return v.members[0].name
	}
	return ""
}

// add appends a member whose value is given as JSON text.
func (v *value) add(name, text string) {
	quoted, _ := json.Marshal(name) // cannot fail for a string
	v.members = append(v.members, member{name: name, quoted: quoted, value: value{text: []byte(text)}})
}
