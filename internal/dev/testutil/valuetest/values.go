package valuetest

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"time"
	"unsafe"
)

// Value returns a random value of typ. Some values do not survive JSON.
func Value(r *rand.Rand, typ reflect.Type) any { return source{r, true}.value(typ) }

// Ordinary is like [Value], but avoids the values that the manual lists as rejected, such as NaN.
func Ordinary(r *rand.Rand, typ reflect.Type) any { return source{r, false}.value(typ) }

type source struct {
	*rand.Rand

	odd bool
}

func (r source) value(typ reflect.Type) any {
	v := reflect.New(typ).Elem()
	fill(r, v, 4)
	return v.Interface()
}

// rarely returns one of the odd values with a small probability, and otherwise usual.
func rarely[T any](r source, usual T, odd ...T) T {
	if r.IntN(16) == 0 && r.odd {
		return pick(r, odd...)
	}
	return usual
}

// fill sets v to a random value, but leaves one value in five unchanged. depth limits the nesting of pointers, slices
// and maps.
func fill(r source, v reflect.Value, depth int) {
	if r.IntN(5) == 0 || fillSpecial(r, v) {
		return
	}
	n := r.IntN(min(3, depth+1))
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		v.SetString(rarely(r, pick(r, "a", "<b>&", "zoë 👩‍💻", "\x00\"\\", "\ufffd"), "\xff"))
	case reflect.Float32, reflect.Float64:
		v.SetFloat(rarely(r, r.NormFloat64(), math.NaN(), math.Inf(1), 1e30))
	case reflect.Pointer:
		if depth > 0 {
			v.Set(reflect.New(v.Type().Elem()))
			fill(r, v.Elem(), depth-1)
		}
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(v.Type(), n, n))
		}
		for i := range v.Len() {
			fill(r, v.Index(i), max(0, depth-1))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for range n {
			key, item := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			fill(r, key, 0)
			fill(r, item, depth-1)
			v.SetMapIndex(key, item)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			fill(r, field(v, i), depth)
		}
	default:
		if v.CanInt() {
			v.SetInt(r.Int64() >> r.IntN(64))
		} else {
			v.SetUint(r.Uint64() >> r.IntN(64))
		}
	}
}

func fillSpecial(r source, v reflect.Value) bool {
	switch p := v.Addr().Interface().(type) {
	case *time.Time:
		at, now := time.Unix(r.Int64N(4e9), r.Int64N(1e9)), time.Now() // now has a monotonic reading
		usual := pick(r, at, at.UTC(), at.In(time.FixedZone("IST", 19800)), now.Add(at.Sub(now)),
			at.In(time.FixedZone("LMT", 1172)), time.Time{}.In(time.FixedZone("LMT", -17762)), time.Time{}.In(time.FixedZone("IST", 19800)))
		*p = rarely(r, usual, at.AddDate(9000, 0, 0))
	case *big.Int:
		p.Lsh(big.NewInt(r.Int64()), 70)
	case *json.RawMessage:
		*p = json.RawMessage(rarely(r, pick(r, `{"a": [1]}`, `12345678901234567890`), `{`))
	case *fmt.Stringer:
		*p = rarely[fmt.Stringer](r, nil, time.Second)
	case *any:
		usual := pick[any](r, "text", true, 1.5, 3, []string{"a"}, map[string]any{"n": 1, "list": []any{nil, 0.25}})
		*p = rarely[any](r, usual, int64(1)<<62+1, Address{City: "Oslo"}, []byte("x"), Hidden{secret: 1}, []any{uint64(math.MaxUint64)})
	default:
		return false
	}
	return true
}

// field returns a settable field of an addressable struct, even if it is unexported.
func field(v reflect.Value, i int) reflect.Value {
	f := v.Field(i)
	return reflect.NewAt(f.Type(), unsafe.Pointer(f.UnsafeAddr())).Elem()
}

func addressable(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}

// Dump returns a text that is equal for two values if a program cannot distinguish
// them, apart from the differences that package roundtrip permits.
func Dump(v any) string { return dump(reflect.ValueOf(&v).Elem()) }

// dump returns a string for comparing values. v must be addressable.
func dump(v reflect.Value) string {
	switch x := v.Addr().Interface().(type) {
	case *time.Time:
		if x.IsZero() {
			return "unset"
		}
		_, offset := x.Zone()
		return fmt.Sprint(x.Unix(), ".", x.Nanosecond(), "+", offset/60)
	case *big.Int:
		return x.String()
	case *json.RawMessage:
		text, _ := json.Marshal(x) // an invalid text never arrives
		return string(text)
	}

	var parts []string
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return "nil"
		}
		text := dump(addressable(v.Elem()))
		if v.Kind() == reflect.Pointer && (text == "nil" || text == "null") { // JSON has only one null
			return "nil"
		}
		return "&" + text
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			parts = append(parts, strings.TrimPrefix(dump(v.Index(i)), interfacePrefix(v.Type().Elem())))
		}
	case reflect.Map:
		for key, item := range v.Seq2() {
			parts = append(parts, dump(addressable(key))+":"+strings.TrimPrefix(dump(addressable(item)), interfacePrefix(item.Type())))
		}
		slices.Sort(parts)
	case reflect.Struct:
		for i := range v.NumField() {
			text := dump(field(v, i))
			if text == "&unset" && strings.Contains(string(v.Type().Field(i).Tag), "omitzero") {
				text = "nil"
			}
			parts = append(parts, text)
		}
	case reflect.String:
		return fmt.Sprintf("%q", v.String())
	default:
		return fmt.Sprint(v.Interface())
	}
	return "[" + strings.Join(parts, " ") + "]"
}

// interfacePrefix returns the prefix of an item in an interface, so that []string and []any
// with the same items have the same text.
func interfacePrefix(item reflect.Type) string {
	if item.Kind() == reflect.Interface {
		return "&"
	}
	return ""
}

// Scramble overwrites all memory that v refers to.
func Scramble(v any) { scramble(reflect.ValueOf(&v).Elem()) }

func scramble(v reflect.Value) {
	if v.Type() == reflect.TypeFor[time.Time]() { // its location is shared by design
		return
	}
	switch v.Kind() {
	case reflect.Interface:
		if !v.IsNil() {
			scramble(addressable(v.Elem()))
		}
	case reflect.Pointer:
		if !v.IsNil() {
			scramble(v.Elem())
			v.Elem().SetZero()
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			scramble(v.Index(i))
			v.Index(i).SetZero()
		}
	case reflect.Map:
		for _, item := range v.Seq2() {
			scramble(addressable(item))
		}
		v.Clear()
	case reflect.Struct:
		for i := range v.NumField() {
			scramble(field(v, i))
		}
	}
}
