package valuetest

import (
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"reflect"
	"strconv"
	"time"
)

// Celsius has a marshaler with a value receiver, which always applies.
type Celsius struct{ tenths int }

// MarshalText implements encoding.TextMarshaler.
func (c Celsius) MarshalText() ([]byte, error) {
	return strconv.AppendInt(nil, int64(c.tenths), 10), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (c *Celsius) UnmarshalText(b []byte) (err error) {
	c.tenths, err = strconv.Atoi(string(b))
	return err
}

// Token has a marshaler with a pointer receiver, which applies only if the value is
// addressable. Otherwise it silently decodes as zero.
type Token struct{ serial int }

// MarshalJSON implements json.Marshaler.
func (t *Token) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]int{"n": t.serial}) }

// UnmarshalJSON implements json.Unmarshaler.
func (t *Token) UnmarshalJSON(b []byte) error {
	var m map[string]int
	err := json.Unmarshal(b, &m)
	t.serial = m["n"]
	return err
}

// Stamped embeds a marshaler that hides its other field.
type Stamped struct {
	time.Time

	Note string
}

// Hidden has an unexported field.
type Hidden struct {
	Shown  int
	secret int
}

// Address is embedded in other structs.
type Address struct{ City, Name string }

// Customer embeds a struct, and hides one of its fields.
type Customer struct {
	Address

	Name string
}

// Supplier embeds a pointer.
type Supplier struct {
	*Address

	Rating float32
}

// Tree is recursive, and embeds a struct without a clash.
type Tree struct {
	Address

	Children []Tree           `json:"children,omitempty"`
	Index    map[string]*Tree `json:"index,omitempty"`
}

// Type returns a random type with at most depth levels of nesting.
func Type(r *rand.Rand, depth int) reflect.Type {
	if depth == 0 || r.IntN(4) == 0 {
		if r.IntN(4) > 0 {
			return pick(r, reflect.TypeFor[bool](), reflect.TypeFor[int64](), reflect.TypeFor[uint8](), reflect.TypeFor[uint64](),
				reflect.TypeFor[float32](), reflect.TypeFor[float64](), reflect.TypeFor[string](), reflect.TypeFor[time.Time](), reflect.TypeFor[Tree]())
		}
		return pick(r, reflect.TypeFor[any](), reflect.TypeFor[fmt.Stringer](), reflect.TypeFor[big.Int](), reflect.TypeFor[Celsius](),
			reflect.TypeFor[Token](), reflect.TypeFor[Stamped](), reflect.TypeFor[Hidden](), reflect.TypeFor[Customer](),
			reflect.TypeFor[Supplier](), reflect.TypeFor[json.RawMessage]())
	}

	switch r.IntN(6) {
	case 0:
		return reflect.PointerTo(Type(r, depth-1))
	case 1:
		return reflect.SliceOf(Type(r, depth-1))
	case 2:
		return reflect.ArrayOf(r.IntN(3), Type(r, depth-1))
	case 3:
		return reflect.MapOf(pick(r, reflect.TypeFor[string](), reflect.TypeFor[int](), reflect.TypeFor[Celsius]()), Type(r, depth-1))
	}

	fields := make([]reflect.StructField, r.IntN(4))
	for i := range fields {
		tag := pick[reflect.StructTag](r, "", "", `json:",omitempty"`, `json:",omitzero"`, `json:"same"`)
		fields[i] = reflect.StructField{Name: fmt.Sprint("F", i), Type: Type(r, depth-1), Tag: tag}
	}
	return reflect.StructOf(fields)
}

func pick[T any](r interface{ IntN(n int) int }, from ...T) T { return from[r.IntN(len(from))] }
