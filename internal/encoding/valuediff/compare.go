package valuediff

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unsafe"

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
)

// Difference is the first difference between two values.
type Difference struct {
	// Path from the value to the difference, such as "Seats[3].Until"; "" for the value itself.
	Path string
	// A and B are the two values at this path, as printed by Text.
	A, B string
	// Field is Path without indexes and map keys, such as "Seats[].Until".
	Field string
	// Value is the first of the two values at this path. It is invalid if only the
	// second one has that entry.
	Value reflect.Value
	// Unexported is set if the path contains an unexported field.
	Unexported bool
}

// Says describes the difference. a and b are the verbs for the two values, for example "was" and "is".
func (d *Difference) Says(a, b string) string {
	if d.Path == "" {
		return fmt.Sprintf("it %s %s and %s %s", a, d.A, b, d.B)
	}
	return fmt.Sprintf("%s %s %s and %s %s", d.Path, a, d.A, b, d.B)
}

// missing stands for an entry that only one of two maps or lists has.
const missing = "missing"

// Compare returns the first difference between two values, nil if they are equal.
func Compare(a, b any) *Difference {
	x, y := addressable(reflect.ValueOf(a)), addressable(reflect.ValueOf(b))
	if x.IsValid() && y.IsValid() && x.Type() == y.Type() && identical(x, y, 0) { // the usual case, and faster
		return nil
	}
	if reflect.DeepEqual(a, b) { // unlike Rules.Compare, it can follow cycles of maps and slices
		return nil
	}
	return Rules{}.Compare(x, y)
}

// Rules relax a comparison. Both fields are optional.
type Rules struct {
	// Ignore returns the indexes of the fields to skip in a struct type.
	Ignore func(reflect.Type) []int
	// Accept is called with two addressable values of the same type that differ. It
	// reports whether they count as equal anyway.
	Accept func(a, b reflect.Value) bool
}

// Compare returns the first difference between two addressable values, or nil if
// they are equal.
func (r Rules) Compare(a, b reflect.Value) *Difference {
	if m := r.firstMismatch(a, b); m != nil {
		return m.describe()
	}
	return nil
}

// Locate is like [Rules.Compare], but leaves A and B empty. Printing the values would follow the pointers in ignored
// fields, which other goroutines may be using.
func (r Rules) Locate(a, b reflect.Value) *Difference {
	if m := r.firstMismatch(a, b); m != nil {
		return m.locate()
	}
	return nil
}

func (r Rules) firstMismatch(a, b reflect.Value) *mismatch {
	return comparison{Rules: r, seen: map[[2]unsafe.Pointer]bool{}}.compare(a, b)
}

// comparison is the state of one call of Compare.
type comparison struct {
	Rules

	// seen has the pairs of pointers that are being compared, because values may point to themselves.
	seen map[[2]unsafe.Pointer]bool
}

// mismatch is a Difference that has not been formatted yet.
type mismatch struct {
	a, b reflect.Value
	// entry is set if one of the values is invalid because a map or list lacks it.
	entry bool
	// steps lead from the two values outward.
	steps []step
}

// step selects a struct field, or else the entry of a map or list with the given key.
type step struct {
	field reflect.StructField
	key   reflect.Value
}

func (m *mismatch) addStep(s step) *mismatch {
	m.steps = append(m.steps, s)
	return m
}

func (m *mismatch) locate() *Difference {
	d := &Difference{Value: m.a}
	var path, field strings.Builder
	for _, s := range slices.Backward(m.steps) {
		if s.key.IsValid() {
			path.WriteString("[" + text(addressable(s.key), nil) + "]")
			field.WriteString("[]")
			continue
		}
		path.WriteString("." + s.field.Name)
		field.WriteString("." + s.field.Name)
		d.Unexported = d.Unexported || (!s.field.IsExported() && !s.field.Anonymous)
	}
	d.Path, d.Field = strings.TrimPrefix(path.String(), "."), strings.TrimPrefix(field.String(), ".")
	return d
}

func (m *mismatch) describe() *Difference {
	d := m.locate()
	a, b := m.a, m.b
	if a.Kind() == reflect.Interface && !a.IsNil() && b.IsValid() && !b.IsNil() {
		a, b = addressable(a.Elem()), addressable(b.Elem())
	}

	var at reflect.Type
	if a.IsValid() && b.IsValid() && a.Type() == b.Type() {
		at = a.Type()
	}
	d.A, d.B = text(a, at), text(b, at)
	switch {
	case m.entry && !a.IsValid():
		d.A = missing
	case m.entry:
		d.B = missing
	case d.A == d.B: // only the types differ
		d.A, d.B = withTypeName(a, d.A), withTypeName(b, d.B)
	}
	return d
}

// addressable returns a copy whose unexported fields can be read.
func addressable(v reflect.Value) reflect.Value {
	if !v.IsValid() || v.CanAddr() {
		return v
	}
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}

// field returns a field of an addressable struct, even if it is not exported.
func field(v reflect.Value, i int) reflect.Value {
	f := v.Field(i)
	if f.CanInterface() {
		return f
	}
	return reflect.NewAt(f.Type(), unsafe.Pointer(f.UnsafeAddr())).Elem()
}

// compare compares addressable values.
func (c comparison) compare(a, b reflect.Value) *mismatch {
	if !a.IsValid() || !b.IsValid() {
		return mismatchUnless(a.IsValid() == b.IsValid(), a, b)
	}
	if a.Type() != b.Type() {
		return &mismatch{a: a, b: b}
	}
	m := c.compareSameType(a, b)
	if m != nil && c.Accept != nil && c.Accept(a, b) {
		return nil
	}
	return m
}

func mismatchUnless(equal bool, a, b reflect.Value) *mismatch {
	if equal {
		return nil
	}
	return &mismatch{a: a, b: b}
}

func (c comparison) compareSameType(a, b reflect.Value) *mismatch {
	if same, known := equalByType(a, b); known {
		return mismatchUnless(same, a, b)
	}
	switch a.Kind() {
	case reflect.Pointer:
		if a.IsNil() || b.IsNil() {
			return mismatchUnless(a.IsNil() == b.IsNil(), a, b)
		}
		pair := [2]unsafe.Pointer{a.UnsafePointer(), b.UnsafePointer()}
		if pair[0] == pair[1] || c.seen[pair] {
			return nil
		}
		c.seen[pair] = true
		return c.compare(a.Elem(), b.Elem())
	case reflect.Interface:
		if a.IsNil() || b.IsNil() || a.Elem().Type() != b.Elem().Type() {
			return mismatchUnless(a.IsNil() && b.IsNil(), a, b)
		}
		return c.compare(addressable(a.Elem()), addressable(b.Elem()))
	case reflect.Struct:
		return c.compareFields(a, b)
	case reflect.Slice, reflect.Array:
		return c.compareLists(a, b)
	case reflect.Map:
		return c.compareMaps(a, b)
	case reflect.Float32, reflect.Float64:
		return mismatchUnless(a.Float() == b.Float() || (math.IsNaN(a.Float()) && math.IsNaN(b.Float())), a, b)
	case reflect.Func:
		return mismatchUnless(a.IsNil() && b.IsNil(), a, b)
	}
	return mismatchUnless(a.Equal(b), a, b)
}

func withTypeName(v reflect.Value, s string) string {
	if !v.IsValid() {
		return s
	}
	return fmt.Sprintf("%s (%v)", s, v.Type())
}

func (c comparison) compareFields(a, b reflect.Value) *mismatch {
	var ignored []int
	if c.Ignore != nil {
		ignored = c.Ignore(a.Type())
	}
	for i := range a.NumField() {
		if slices.Contains(ignored, i) {
			continue
		}
		if m := c.compare(field(a, i), field(b, i)); m != nil {
			return m.addStep(step{field: a.Type().Field(i)})
		}
	}
	return nil
}

func (c comparison) compareLists(a, b reflect.Value) *mismatch {
	if a.Kind() == reflect.Slice && a.Type().Elem().Kind() == reflect.Uint8 && bytes.Equal(a.Bytes(), b.Bytes()) {
		return nil
	}
	for i := range max(a.Len(), b.Len()) {
		var x, y reflect.Value
		if i < a.Len() {
			x = a.Index(i)
		}
		if i < b.Len() {
			y = b.Index(i)
		}
		if m := c.compareEntries(x, y); m != nil {
			return m.addStep(step{key: reflect.ValueOf(i)})
		}
	}
	return nil
}

func (c comparison) compareEntries(a, b reflect.Value) *mismatch {
	if a.IsValid() != b.IsValid() {
		return &mismatch{a: addressable(a), b: addressable(b), entry: true}
	}
	return c.compare(addressable(a), addressable(b))
}

// compareMaps returns the mismatch whose key has the first text, so that the result does
// not depend on the order of iteration.
func (c comparison) compareMaps(a, b reflect.Value) (first *mismatch) {
	var firstText string
	note := func(key reflect.Value, m *mismatch) {
		if m == nil {
			return
		}
		if s := withTypeName(key, text(addressable(key), nil)); first == nil || s < firstText {
			first, firstText = m.addStep(step{key: key}), s
		}
	}
	for key, x := range a.Seq2() {
		if key.Equal(key) { // NaN cannot be looked up
			note(key, c.compareEntries(x, b.MapIndex(key)))
		}
	}

	if first == nil && a.Len() == b.Len() {
		return nil
	}
	for key, y := range b.Seq2() {
		if key.Equal(key) && !a.MapIndex(key).IsValid() {
			note(key, c.compareEntries(reflect.Value{}, y))
		}
	}
	return first
}

// equalByType uses a type's own comparison, such as that of time.Time, big.Int or net.IP. Structs with
// exported fields are compared field by field instead, because their own comparison may ignore some.
func equalByType(a, b reflect.Value) (same, known bool) {
	if a.Kind() == reflect.Interface {
		return false, false
	}
	if x, ok := reflect.TypeAssert[time.Time](a); ok {
		y, _ := reflect.TypeAssert[time.Time](b)
		return x.Equal(y), true
	}
	if x, ok := reflect.TypeAssert[json.RawMessage](a); ok {
		y, _ := reflect.TypeAssert[json.RawMessage](b)
		return bytes.Equal(normalizeJSON(x), normalizeJSON(y)), true
	}

	if a.Kind() == reflect.Pointer {
		if a.IsNil() || b.IsNil() {
			return false, false
		}
		x, ok, errX := codec.AppendMessage(nil, a.Interface())
		if !ok {
			return false, false
		}
		y, _, errY := codec.AppendMessage(nil, b.Interface())
		return errX == nil && errY == nil && bytes.Equal(x, y), true
	}

	if a.Type().PkgPath() == "" || !isOpaque(a.Type()) {
		return false, false
	}
	for _, pair := range [][2]reflect.Value{{a, b}, {a.Addr(), b.Addr()}} {
		if m := pair[0].MethodByName("Equal"); m.IsValid() && isComparisonMethod(m.Type(), pair[1].Type(), reflect.Bool) {
			return m.Call(pair[1:])[0].Bool(), true
		}
		if m := pair[0].MethodByName("Cmp"); m.IsValid() && isComparisonMethod(m.Type(), pair[1].Type(), reflect.Int) {
			return m.Call(pair[1:])[0].Int() == 0, true
		}
	}
	return false, false
}

func isComparisonMethod(method, with reflect.Type, result reflect.Kind) bool {
	return method.NumIn() == 1 && method.In(0) == with && method.NumOut() == 1 && method.Out(0).Kind() == result
}

// isOpaque reports whether a type has no exported fields.
func isOpaque(typ reflect.Type) bool {
	if typ.Kind() != reflect.Struct {
		return true
	}
	for f := range typ.Fields() {
		if f.IsExported() {
			return false
		}
	}
	return typ.NumField() > 0
}

// normalizeJSON returns a JSON text in the format of encoding/json.
func normalizeJSON(raw json.RawMessage) []byte {
	if b, err := json.Marshal(raw); err == nil {
		return b
	}
	return raw
}
