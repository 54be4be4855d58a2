package experiment

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// comparison selects how the fields of JSON objects are compared.
type comparison int

const (
	allFields    comparison = iota
	wantedFields            // the actual value may have more fields
	commonFields            // either value may have more fields
)

// matchExpectation reports whether a body satisfies the value of @expect.
func matchExpectation(want, body string) bool {
	if strings.IndexAny(want, "{[") == 0 && json.Valid([]byte(want)) {
		return containsValue(decodeBody(want), decodeBody(body))
	}

	// A number must match completely, or 100 would be found in 1000.
	pattern := regexp.QuoteMeta(strings.ToValidUTF8(want, "\ufffd"))
	if strings.TrimLeft(want, "0123456789") != want {
		pattern = `(^|[^\d.-]|\w-)` + pattern
	}
	if strings.TrimRight(want, "0123456789") != want {
		pattern += `\.?($|[^\d.])`
	}
	found, _ := regexp.MatchString(pattern, body) // the text is quoted
	return found
}

// containsValue reports whether got, or a value inside it, has the fields of want.
func containsValue(want, got any) bool {
	found := compareValues(want, got, wantedFields)
	switch got := got.(type) {
	case map[string]any:
		for _, field := range got {
			found = found || containsValue(want, field)
		}
	case []any:
		for _, element := range got {
			found = found || containsValue(want, element)
		}
	}
	return found
}

func compareResponses(want, got *exchange) bool {
	return want.Status == got.Status && compareValues(decodeBody(want.response.Body), decodeBody(got.response.Body), allFields)
}

// decodeBody returns the JSON value of a body, or else its text.
func decodeBody(body string) (value any) {
	d := json.NewDecoder(strings.NewReader(body))
	d.UseNumber()
	if !json.Valid([]byte(body)) || d.Decode(&value) != nil {
		return body
	}
	return value
}

func compareValues(want, got any, how comparison) bool {
	switch want := want.(type) {
	case map[string]any:
		object, ok := got.(map[string]any)
		for name, field := range want {
			other, has := object[name]
			// A field may be missing only if the comparison is limited to common fields.
			ok = ok && ((has && compareValues(field, other, how)) || (!has && how == commonFields))
		}
		return ok && (how != allFields || len(want) == len(object))
	case []any:
		array, ok := got.([]any)
		return ok && slices.EqualFunc(want, array, func(a, b any) bool { return compareValues(a, b, how) })
	}
	return want == got
}
