package api

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// The sources of bound fields.
const (
	fromTenant  = `caller:"tenant"`
	fromUser    = `caller:"user"`
	fromIfMatch = `header:"If-Match"`
)

// boundField is a field of a request that the Mux sets from the caller or from a header.
type boundField struct {
	name   string // in JSON; empty if the field is not encoded
	index  []int
	source string
}

// sourceOf returns the tag that binds a field, or "" for an ordinary field.
func sourceOf(tag reflect.StructTag) string {
	if value, ok := tag.Lookup("caller"); ok {
		return fmt.Sprintf("caller:%q", value)
	}
	if strings.EqualFold(tag.Get("header"), "If-Match") {
		return fromIfMatch
	}
	return ""
}

// findBound collects the bound fields of the request type. It panics on any tag that would not take
// effect, because a client could then forge the field.
func (rt *route) findBound(m *Mux) {
	t, nested := jsontype.Deref(rt.in), []reflect.Type{rt.in}
	if t.Kind() == reflect.Struct {
		nested = nil
		encoded := jsontype.Fields(t)
		for _, f := range encoded {
			nested = append(nested, f.Type)
		}

		for _, f := range reflect.VisibleFields(t) {
			b := boundField{index: f.Index, source: sourceOf(f.Tag)}
			if i := slices.IndexFunc(encoded, func(e jsontype.Field) bool { return slices.Equal(e.Index, f.Index) }); i >= 0 {
				b.name = encoded[i].Name
			}
			switch {
			case b.source == "":
				continue
			case b.source != fromTenant && b.source != fromUser && b.source != fromIfMatch:
				misuse("%s: the tag of field %s must be %s or %s; got %s", rt, f.Name, fromTenant, fromUser, b.source)
			case f.Type.Kind() != reflect.String || !fieldOf(reflect.New(t).Elem(), f.Index).CanSet():
				misuse("%s: field %s has the tag %s, so it must be an exported string", rt, f.Name, b.source)
			case b.source != fromIfMatch && m.Caller == nil:
				misuse("%s: field %s has the tag %s, so Mux.Caller must be set", rt, f.Name, b.source)
			case b.name == "" && !rt.isFunction():
				misuse("%s: field %s has the tag %s, so it needs a JSON name to reach the entity", rt, f.Name, b.source)
			}
			rt.bound = append(rt.bound, b)
		}

		// VisibleFields omits a field whose Go name is shadowed, although JSON can still set it under another name.
		for _, f := range encoded {
			if sourceOf(f.Tag) != "" && !slices.ContainsFunc(rt.bound, func(b boundField) bool { return b.name == f.Name }) {
				misuse("%s: field %q has the tag %s, but is hidden by another field", rt, f.Name, sourceOf(f.Tag))
			}
		}
	}

	for _, inner := range nested {
		for s := range jsontype.Structs(inner) {
			for _, f := range reflect.VisibleFields(s) {
				if source := sourceOf(f.Tag); source != "" {
					misuse("%s: the tag %s must be on a field of the request itself; got it on %v.%s", rt, source, s, f.Name)
				}
			}
		}
	}
}

// fieldOf returns a field of the struct that v is or points to, allocating nil pointers on the way. It
// returns the zero Value if an unexported embedded pointer prevents that.
func fieldOf(v reflect.Value, index []int) reflect.Value {
	for _, i := range index {
		v = allocate(v)
		if !v.IsValid() {
			break
		}
		v = v.Field(i)
	}
	return v
}

// allocate follows pointers from v, replacing nil with new values.
func allocate(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer {
		if v.IsNil() && v.CanSet() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		v = v.Elem()
	}
	return v
}

// bind sets the bound fields of the request that q points to. If decoded is true, q has only values that
// the client has sent, and those are rejected instead of overwritten.
func (rt *route) bind(q any, r *http.Request, decoded bool) error {
	for _, b := range rt.bound {
		value, err := b.value(r)
		if err == nil && b.source != fromIfMatch && slices.Contains(rt.parts, b.name) && b.name != "id" {
			err = checkWildcard(r, b.name, value)
		}
		if err != nil {
			return err
		}
		f := fieldOf(reflect.ValueOf(q), b.index)
		if decoded && f.String() != "" {
			return &httpapi.Problem{Status: http.StatusUnprocessableEntity, Code: "field-unknown", Field: b.name, Detail: fmt.Sprintf("field %q is set by the server and must be omitted", b.name)}
		}
		f.SetString(value)
	}
	return nil
}

func (b boundField) value(r *http.Request) (string, error) {
	if b.source == fromIfMatch {
		return ifMatch(r)
	}
	c := CallerOf(r.Context())
	value, what := c.User, "user"
	if b.source == fromTenant {
		value, what = c.Tenant, "tenant"
	}
	if value == "" {
		return "", unauthenticatedError("the credentials do not identify a " + what)
	}
	return value, nil
}

// isBound reports whether name is the JSON name of a bound field.
func (rt *route) isBound(name string) bool {
	return name != "" && slices.ContainsFunc(rt.bound, func(b boundField) bool { return b.name == name })
}

func (rt *route) takesIfMatch() bool {
	return slices.ContainsFunc(rt.bound, func(b boundField) bool { return b.source == fromIfMatch })
}
