package api

import (
	"maps"
	"math/big"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
	"github.com/holdfast-go/holdfast/internal/input/spelling"
)

// setIDField applies Options.IDField, and panics if it does not fit the request type.
func (rt *route) setIDField() {
	name := rt.mux.options.IDField
	switch f, isField := rt.findField(name); {
	case name == "" || slices.Contains(rt.wildcards(), "id"):
	case !isField:
		misuse("%s: Options.IDField: %v has no field %q%s", rt, rt.in, name, spelling.Suggestion(name, slices.Sorted(maps.Keys(rt.fields))))
	case !fitsInKey(f.Type):
		misuse("%s: the field %q of Options.IDField must be a string or an integer; got %v", rt, name, f.Type)
	default:
		rt.idField, rt.hasID = f.Name, true
	}
}

// withIDField copies the value of Options.IDField to the wildcard {id}, so that the same rules apply to it. It reads the
// raw request, because only the entity knows whether a retry that this version of the program cannot decode has run.
func (rt *route) withIDField(serve serveFunc) serveFunc {
	if rt.idField == "" {
		return serve
	}
	name := rt.mux.options.IDField
	f, _ := rt.findField(name)
	isInteger := (!isText(jsontype.Deref(f.Type)) && jsontype.Deref(f.Type).Kind() != reflect.String) ||
		strings.HasSuffix(f.Tag.Get(codec.ProtoTypeTag), "64")

	return func(m *Mux, w http.ResponseWriter, r *http.Request) error {
		r = r.Clone(r.Context())
		id, err := rt.findValue(m, w, r, name)
		if err != nil {
			return failedError{error: err, ran: m.mayHaveKey(r)}
		}
		if isInteger {
			id = formatInteger(id)
		}
		r.SetPathValue("id", id)
		return serve(m, w, r)
	}
}

// formatInteger returns the usual form of an integer, so that 7, 07 and 7.0 select the same entity. It returns "" for other text.
func formatInteger(text string) string {
	const maxLen = 100 // limits the time for parsing
	if len(text) > maxLen {
		return ""
	}
	digits := jsontype.Integers([]byte(text), reflect.TypeFor[int64]())
	if n, ok := new(big.Int).SetString(strings.TrimSpace(string(digits)), 10); ok {
		return n.String()
	}
	return ""
}
