package roundtrip

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// An Error describes a value that would not survive its encoding. Its text does
// not quote the value or its map keys, which may be personal data, unless the
// codec's own error does.
type Error struct {
	// Type is the type of the whole value.
	Type reflect.Type
	// Field is the path to the affected part, such as "Items[].Price". It is empty
	// if the value as a whole is affected.
	Field string
	// Problem completes a sentence whose subject is the field.
	Problem string
	// Err is the codec's error, if any.
	Err error
}

// Error implements error.
func (e *Error) Error() string {
	text := fmt.Sprintf("value of type %v %s", e.Type, e.Problem)
	if e.Field != "" {
		text = fmt.Sprintf("field %s of %v %s", e.Field, e.Type, e.Problem)
	}
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

// Unwrap returns the codec's error.
func (e *Error) Unwrap() error { return e.Err }

// maxBlamed limits the search for a field, because the value may be cyclic.
const maxBlamed = 12

// newError returns the error for a value that cannot be encoded or decoded. Errors
// of encoding/json rarely identify the field, so it looks for the innermost part
// of v that fails on its own.
func (t *Type) newError(c Codec, v any, problem string, cause error) *Error {
	e := &Error{Type: t.typ, Problem: problem, Err: cause}
	if c != nil || t.message || v == nil {
		return e
	}
	at := reflect.ValueOf(v)
	for range maxBlamed {
		step, inner, found := failingPart(at)
		if !found {
			break
		}
		e.Field, at = e.Field+step, inner
	}

	e.Field = strings.TrimPrefix(e.Field, ".")
	if remedy := typeProblem(at.Type(), at.CanAddr()); remedy != "" {
		e.Problem, e.Err = remedy, nil
	}
	return e
}

// failingPart returns the first direct part of v that cannot be encoded and
// decoded, and the step of the path that leads to it.
func failingPart(v reflect.Value) (step string, part reflect.Value, found bool) {
	if jsontype.EncodesItself(v.Type()) || codec.IsMessage(v.Type()) {
		return "", part, false
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return "", v.Elem(), !v.IsNil() && failsRoundTrip(v.Elem())
	case reflect.Struct:
		for f, fv := range v.Fields() {
			switch {
			case isExcluded(f):
			case f.IsExported() && failsRoundTrip(fv):
				return "." + f.Name, fv, true
			case f.Anonymous && !f.IsExported() && fv.Kind() == reflect.Struct:
				step, part, found = failingPart(fv)
				if found {
					return step, part, true
				}
			}
		}
	case reflect.Slice, reflect.Array, reflect.Map:
		for _, item := range v.Seq2() {
			if failsRoundTrip(item) {
				return "[]", item, true
			}
		}
	}
	return "", part, false
}

func failsRoundTrip(v reflect.Value) bool {
	if !v.CanInterface() {
		return false
	}
	text, err := marshalAt(v)
	// A part counts as too deep if it is so together with the levels above it.
	margin := strings.Repeat("[", maxBlamed)
	return err != nil || tooDeep(append([]byte(margin), text...)) || codec.UnmarshalJSON(text, reflect.New(v.Type()).Interface()) != nil
}
