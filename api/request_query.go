package api

import (
	"maps"
	"net/url"
	"slices"

	"github.com/holdfast-go/holdfast/internal/input/spelling"
)

// allFields is the value of Options.Query that selects every field.
const allFields = "*"

// setQuery applies Options.Query, and panics if it does not fit the request type.
func (rt *route) setQuery() {
	names := rt.mux.options.Query
	switch {
	case len(names) == 0 || !rt.hasBody():
		return
	case rt.mux.current().Read != nil:
		misuse("%s: Options.Query has no effect with Mux.Read", rt)
	case !rt.isStruct:
		misuse("%s: with Options.Query, the request must be a struct; got %v", rt, rt.in)
	}

	known := slices.Sorted(maps.Keys(rt.fields))
	if slices.Contains(names, allFields) {
		rt.inQuery = slices.DeleteFunc(known, func(name string) bool {
			return slices.Contains(rt.inPath, name) || !fitsInText(rt.fields[name].Type)
		})
		return
	}
	for _, name := range names {
		switch f, ok := rt.fields[name]; {
		case !ok:
			misuse("%s: Options.Query: %v has no field %q%s", rt, rt.in, name, spelling.Suggestion(name, known))
		case slices.Contains(rt.inPath, name):
			misuse("%s: Options.Query: the field %q is in the path", rt, name)
		case !fitsInText(f.Type):
			misuse("%s: Options.Query: the field %q must be a single value or a list of them; got %v", rt, name, f.Type)
		}
	}
	rt.inQuery = slices.Compact(slices.Sorted(slices.Values(names)))
}

// inURL returns the fields that the body must omit.
func (rt *route) inURL() []string { return slices.Concat(rt.inPath, rt.inQuery) }

// isInQuery reports whether Options.Query has selected a field.
func (rt *route) isInQuery(name string) bool {
	f, ok := rt.findField(name)
	return ok && slices.Contains(rt.inQuery, f.Name)
}

// addQuery adds the query of a request with a body to the fields of its form, which may be empty. It rejects a field
// that is in the wrong one of the two.
func (rt *route) addQuery(form, query url.Values) error {
	if len(query) == 0 && len(rt.inQuery) == 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(form)) {
		if rt.isInQuery(name) {
			return belongsInQuery(name)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(query)) {
		if _, known := rt.findField(name); known && !rt.isInQuery(name) {
			return badField("field-unknown", name, "field %q is in the query, but belongs in the body or the path", name)
		}
		form[name] = query[name]
	}
	return nil
}

func belongsInQuery(name string) error {
	return badField("field-unknown", name, "field %q is in the body, but belongs in the query", name)
}
