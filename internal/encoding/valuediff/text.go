package valuediff

import (
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/holdfast-go/holdfast/internal/encoding/clip"
	"github.com/holdfast-go/holdfast/internal/encoding/codec"
)

const (
	// maxDepth limits the depth, because values may point to themselves.
	maxDepth = 20
	// maxText is the largest length of a text in bytes.
	maxText = 4 << 10
)

// Text returns a value as Go source: without empty fields, and without the package name of its type, as in a
// test of that package. A type without exported fields is written as its own text or JSON.
func Text(v any) (out string) {
	defer func() {
		if recover() != nil { // the type's own method has panicked
			out = fmt.Sprintf("%+v", v)
		}
	}()
	return text(addressable(reflect.ValueOf(v)), nil)
}

// text returns the source of v. at is the type that the context already shows, nil for none.
func text(v reflect.Value, at reflect.Type) string {
	if !v.IsValid() {
		return "nil"
	}
	w := writer{home: packageOf(v.Type())}
	w.writeValue(v, at, 0)
	return clip.End(w.String(), maxText)
}

// packageOf returns the package of a type, or that of its elements.
func packageOf(typ reflect.Type) string {
	for typ.PkgPath() == "" {
		switch typ.Kind() { // all others have no package
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			typ = typ.Elem()
		default:
			return ""
		}
	}
	if typ.PkgPath() == "time" { // requests may be durations, but time is not the program's package
		return ""
	}
	return typ.PkgPath()
}

type writer struct {
	strings.Builder

	home string
}

func (w *writer) printf(format string, args ...any) { _, _ = fmt.Fprintf(w, format, args...) }

// typeName returns the name of a type, as written in the package home.
func (w *writer) typeName(typ reflect.Type) string {
	if typ.Name() != "" {
		if _, name, ok := strings.Cut(typ.String(), "."); ok && typ.PkgPath() == w.home {
			return name
		}
		return typ.String()
	}

	switch typ.Kind() { // all others are written unchanged
	case reflect.Pointer:
		return "*" + w.typeName(typ.Elem())
	case reflect.Slice:
		return "[]" + w.typeName(typ.Elem())
	case reflect.Array:
		return fmt.Sprintf("[%d]%s", typ.Len(), w.typeName(typ.Elem()))
	case reflect.Map:
		return fmt.Sprintf("map[%s]%s", w.typeName(typ.Key()), w.typeName(typ.Elem()))
	}
	return strings.NewReplacer("interface {}", "any", "struct {", "struct{").Replace(typ.String())
}

// writeValue writes v as Go source. at is the type that the context already shows, or nil.
func (w *writer) writeValue(v reflect.Value, at reflect.Type, depth int) {
	typ := v.Type()
	if depth > maxDepth || w.Len() > maxText {
		w.WriteString("…")
		return
	}
	if w.writeWellKnown(v) {
		return
	}

	switch v.Kind() { // all others are printed by fmt
	case reflect.Interface:
		if v.IsNil() {
			w.WriteString("nil")
			return
		}
		w.writeValue(addressable(v.Elem()), nil, depth+1)
	case reflect.Pointer:
		w.writePointer(v, at, depth)
	case reflect.Struct:
		w.openLiteral(typ, at)
		first := true
		for i := range v.NumField() {
			f := field(v, i)
			if f.IsZero() {
				continue
			}
			if !first {
				w.WriteString(", ")
			}
			first = false
			w.WriteString(typ.Field(i).Name + ": ")
			w.writeValue(f, f.Type(), depth+1)
		}
		w.WriteString("}")
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice && v.IsNil() && at == typ {
			w.WriteString("nil")
			return
		}
		w.openLiteral(typ, at)
		for i := range v.Len() {
			if i > 0 {
				w.WriteString(", ")
			}
			w.writeItem(v.Index(i), typ.Elem(), depth)
		}
		w.WriteString("}")
	case reflect.Map:
		if v.IsNil() && at == typ {
			w.WriteString("nil")
			return
		}
		w.openLiteral(typ, at)
		for i, k := range sortedKeys(v) {
			if i > 0 {
				w.WriteString(", ")
			}
			w.writeItem(addressable(k), typ.Key(), depth)
			w.WriteString(": ")
			w.writeItem(addressable(v.MapIndex(k)), typ.Elem(), depth)
		}
		w.WriteString("}")
	case reflect.String:
		w.writeConstant(typ, at, reflect.TypeFor[string](), quote(v.String()))
	case reflect.Bool:
		w.writeConstant(typ, at, reflect.TypeFor[bool](), strconv.FormatBool(v.Bool()))
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		w.writeConstant(typ, at, reflect.TypeFor[int](), strconv.FormatInt(v.Int(), 10))
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64, reflect.Uintptr:
		w.writeConstant(typ, at, nil, strconv.FormatUint(v.Uint(), 10))
	case reflect.Float32, reflect.Float64:
		number := strconv.FormatFloat(v.Float(), 'g', -1, typ.Bits())
		usual := reflect.TypeFor[float64]()
		if !strings.ContainsAny(number, ".eNI") { // without a point it would be an int
			usual = nil
		}
		w.writeConstant(typ, at, usual, number)
	default:
		w.printf("%#v", v.Interface())
	}
}

// openLiteral writes the start of a literal. It omits the type name inside a list or map of that type.
func (w *writer) openLiteral(typ, at reflect.Type) {
	if at != elided {
		w.WriteString(w.typeName(typ))
	}
	w.WriteString("{")
}

// elided is the type of an item whose name is omitted, because the list or map around it shows it.
var elided = reflect.TypeFor[struct{ elided struct{} }]() //nolint:gochecknoglobals // a mark

// writeItem writes an item of a list or a map.
func (w *writer) writeItem(v reflect.Value, typ reflect.Type, depth int) {
	at := typ
	switch typ.Kind() { // the names of all others cannot be omitted
	case reflect.Struct, reflect.Slice, reflect.Array, reflect.Map:
		at = elided
	case reflect.Pointer:
		if !v.IsNil() && typ.Elem().Kind() == reflect.Struct {
			at = elided
		}
	}
	w.writeValue(addressable(v), at, depth+1)
}

func (w *writer) writePointer(v reflect.Value, at reflect.Type, depth int) {
	if v.IsNil() {
		if at == v.Type() {
			w.WriteString("nil")
		} else {
			w.printf("(%s)(nil)", w.typeName(v.Type()))
		}
		return
	}

	switch e := v.Elem(); e.Kind() { // all others have no literal whose address can be taken
	case reflect.Struct, reflect.Slice, reflect.Array, reflect.Map:
		if at != elided {
			w.WriteString("&")
		}
		w.writeValue(e, at, depth+1)
	default:
		w.WriteString("new(")
		w.writeValue(e, nil, depth+1)
		w.WriteString(")")
	}
}

// writeConstant writes a constant. It adds the type unless the context or the constant shows it.
func (w *writer) writeConstant(typ, at, usual reflect.Type, constant string) {
	if typ == at || typ == usual {
		w.WriteString(constant)
		return
	}
	w.printf("%s(%s)", w.typeName(typ), constant)
}

// quote returns a string literal, without escapes if possible.
func quote(s string) string {
	if strings.Contains(s, `"`) && strconv.CanBackquote(s) {
		return "`" + s + "`"
	}
	return strconv.Quote(s)
}

// writeWellKnown writes values of types with a common text form, and reports whether v is one.
func (w *writer) writeWellKnown(v reflect.Value) bool {
	switch x := v.Interface().(type) {
	case time.Time:
		w.WriteString(formatTime(x))
		return true
	case time.Duration:
		w.WriteString(formatDuration(x))
		return true
	case json.RawMessage:
		if x == nil {
			return false
		}
		w.printf("json.RawMessage(%s)", quote(string(x)))
		return true
	case []byte:
		if x == nil || !utf8.Valid(x) {
			return false
		}
		w.printf("[]byte(%s)", quote(string(x)))
		return true
	}

	if v.Kind() == reflect.Pointer && !v.IsNil() {
		if _, ok, _ := codec.AppendMessage(nil, v.Interface()); ok {
			w.printf("&%s{%v}", w.typeName(v.Type().Elem()), v.Interface())
			return true
		}
	}

	if v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface || !isOpaque(v.Type()) {
		return false
	}
	if m, ok := reflect.TypeAssert[encoding.TextMarshaler](v.Addr()); ok {
		if b, err := m.MarshalText(); err == nil {
			w.printf("%s(%s)", w.typeName(v.Type()), quote(string(b)))
			return true
		}
	}

	if m, ok := reflect.TypeAssert[json.Marshaler](v.Addr()); ok {
		if b, err := m.MarshalJSON(); err == nil {
			w.printf("%s(%s)", w.typeName(v.Type()), b)
			return true
		}
	}
	return false
}

func formatTime(t time.Time) string {
	if t.IsZero() {
		return "time.Time{}"
	}
	zone := "time.UTC"
	if name, offset := t.Zone(); offset != 0 {
		zone = fmt.Sprintf("time.FixedZone(%q, %d)", name, offset)
	}
	return fmt.Sprintf("time.Date(%d, %d, %d, %d, %d, %d, %d, %s)", t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), zone)
}

func formatDuration(d time.Duration) string {
	for _, unit := range []struct {
		name string
		d    time.Duration
	}{{"time.Hour", time.Hour}, {"time.Minute", time.Minute}, {"time.Second", time.Second}, {"time.Millisecond", time.Millisecond}, {"time.Microsecond", time.Microsecond}} {
		if d != 0 && d%unit.d == 0 {
			return fmt.Sprintf("%d*%s", d/unit.d, unit.name)
		}
	}
	return fmt.Sprintf("time.Duration(%d)", int64(d))
}

// sortedKeys returns the keys of a map, sorted by their texts.
func sortedKeys(m reflect.Value) []reflect.Value {
	byText := map[string]reflect.Value{}
	for _, k := range m.MapKeys() {
		byText[withTypeName(k, text(addressable(k), nil))] = k
	}
	var out []reflect.Value
	for _, name := range slices.Sorted(maps.Keys(byText)) {
		out = append(out, byText[name])
	}
	return out
}
