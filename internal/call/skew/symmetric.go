package skew

import (
	"reflect"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// IsSymmetric reports whether encoding/json reads every member that it writes for a type, and sees every member that it
// reads. That is true unless a part of the type has its own JSON methods. A request of a symmetric type needs no [Claim],
// and no check if it can be decoded with unknown members disallowed.
func IsSymmetric(typ reflect.Type) bool { return isSymmetric(typ, map[reflect.Type]bool{}) }

func isSymmetric(typ reflect.Type, seen map[reflect.Type]bool) bool {
	typ = jsontype.Deref(typ)
	if seen[typ] || typ == reflect.TypeFor[time.Time]() {
		return true
	}
	seen[typ] = true

	if jsontype.WritesJSON(reflect.PointerTo(typ)) || jsontype.ReadsJSON(typ) {
		return false
	}

	switch typ.Kind() { // all other kinds have no members
	case reflect.Slice, reflect.Array, reflect.Map:
		return isSymmetric(typ.Elem(), seen)
	case reflect.Struct:
		for f := range typ.Fields() {
			if !isSymmetric(f.Type, seen) {
				return false
			}
		}
	}
	return true
}
