package jsondiff

import (
	"reflect"
	"slices"
)

// WithoutEmptyFields returns text, the encoding of request, without the struct fields that are empty.
// The result stays the same when the request's type gains or loses an empty field. Text that is not
// JSON is returned unchanged.
func WithoutEmptyFields(text []byte, request any, marshal func(any) ([]byte, error)) []byte {
	v, ok := parse(text)
	if !ok {
		return text
	}
	e := empties{marshal: marshal, zeros: map[reflect.Type]map[string]string{}, numbers: map[emptyField]int{}}
	e.find(&v, reflect.TypeOf(request))
	return v.append(nil, slices.Repeat([]bool{true}, len(e.numbers)))
}
