package constraints

import (
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

type object = map[string]any

// keywords lists the JSON Schema keywords that can be used as struct tags, by the JSON type that they
// apply to. The names are the same as in huma.
func keywords() map[string][]string {
	return map[string][]string{
		"number": {"enum", "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"},
		"string": {"enum", "minLength", "maxLength", "pattern"},
		"array":  {"minItems", "maxItems", "uniqueItems"},
	}
}

// IsRequired reports whether a request must set the field.
func IsRequired(f jsontype.Field) bool { return f.Tag.Get("required") == "true" }

// kindOf returns the key of keywords for a type, or "".
func kindOf(t reflect.Type) string {
	t = jsontype.Deref(t)
	switch {
	case jsontype.Implements[encoding.TextUnmarshaler](t), t.Kind() == reflect.String && t != reflect.TypeFor[json.Number]():
		return "string"
	case t.Kind() >= reflect.Int && t.Kind() <= reflect.Float64, t == reflect.TypeFor[json.Number]():
		return "number"
	case t.Kind() == reflect.Array, t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		return "array"
	}
	return ""
}

// Of returns the keywords in a field's tag. For a list, those for single values apply to its
// elements and are returned as items.
func Of(f jsontype.Field) (own, items map[string]any, err error) {
	own, items = object{}, object{}
	if text, ok := f.Tag.Lookup("required"); ok && text != "true" && text != "false" && text != "" {
		return nil, nil, fmt.Errorf("the tag required must be true or false; got %q", text)
	}
	all := keywords()
	for _, keyword := range slices.Concat(all["number"], all["string"], all["array"]) {
		text, ok := f.Tag.Lookup(keyword)
		if !ok {
			continue
		}
		into, kind := own, kindOf(f.Type)
		if kind == "array" && !slices.Contains(all[kind], keyword) {
			into, kind = items, kindOf(jsontype.Deref(f.Type).Elem())
		}
		if !slices.Contains(all[kind], keyword) {
			return nil, nil, fmt.Errorf("the tag %s does not apply to %v", keyword, f.Type)
		}
		into[keyword], ok = keywordValue(keyword, kind, text)
		if !ok {
			return nil, nil, fmt.Errorf("the tag %s has the invalid value %q", keyword, text)
		}
	}
	return own, items, nil
}

func keywordValue(keyword, kind, text string) (v any, ok bool) {
	switch keyword {
	case "pattern":
		return text, true
	case "uniqueItems":
		unique, err := strconv.ParseBool(text)
		return unique, err == nil
	case "enum":
		var values []any
		for one := range strings.SplitSeq(text, ",") {
			v = strings.TrimSpace(one)
			if kind == "number" {
				v, ok = keywordValue("", kind, one)
				if !ok {
					return nil, false
				}
			}
			values = append(values, v)
		}
		return values, true
	}

	v, _ = jsontype.Parse([]byte(text))
	_, ok = v.(json.Number)
	return v, ok
}

// A Validator enforces the tags of a request type.
type Validator struct {
	// SetByServer reports whether a field does not come from the request, so that it is never missing. It may be nil.
	SetByServer func(jsontype.Field) bool

	request reflect.Type
	schemas map[fieldKey]*fieldSchema
}

type fieldKey struct {
	t    reflect.Type
	name string
}

// A Violation describes the first field of a request that does not satisfy its tags.
type Violation struct{ Code, Field, Detail string }

// New returns the validator of a request type, or nil if the type has no validation tags. It fails if a tag is invalid.
func New(request reflect.Type) (*Validator, error) {
	v, needed := &Validator{request: request, schemas: map[fieldKey]*fieldSchema{}}, false
	for t := range jsontype.Structs(request) {
		if HidesFields(t) {
			continue
		}
		for _, f := range jsontype.Fields(t) {
			schema, err := compile(f)
			if err != nil {
				return nil, fmt.Errorf("field %q of %v: %w", f.Name, t, err)
			}
			v.schemas[fieldKey{t, f.Name}] = schema
			needed = needed || schema != nil || IsRequired(f)
		}
	}

	if !needed {
		return nil, nil
	}
	return v, nil
}

// HidesFields reports whether t has an UnmarshalJSON or UnmarshalText method. UnmarshalJSONFrom does not count, so
// that paths, queries, validation tags and columns work with every version of Go.
func HidesFields(t reflect.Type) bool {
	return jsontype.Implements[json.Unmarshaler](t) || jsontype.Implements[encoding.TextUnmarshaler](t)
}

// fieldSchema has the constraints of a field.
type fieldSchema struct {
	// numbers applies to the elements if isList is set, and otherwise to the field itself.
	numbers []numberRule
	isList  bool
	// others has all remaining keywords. It is nil if there are none.
	others *jsonschema.Resolved
}

// check validates the JSON value of a field. If it was converted from a query or a form, sent has the original strings.
func (s *fieldSchema) check(value any, sent []string) error {
	elements := []any{value}
	if s.isList {
		elements, _ = value.([]any)
	}
	for i, element := range elements {
		text := ""
		if len(sent) == len(elements) {
			text = sent[i]
		}
		if err := checkNumber(s.numbers, element, text); err != nil {
			return err
		}
	}
	if s.others == nil {
		return nil
	}
	return s.others.Validate(value)
}

// compile returns nil if the field has no constraints.
func compile(f jsontype.Field) (*fieldSchema, error) {
	own, items, err := Of(f)
	if err != nil || len(own)+len(items) == 0 {
		return nil, err
	}

	s := &fieldSchema{isList: kindOf(f.Type) == "array"}
	single, constraints := f.Type, own
	if s.isList {
		single, constraints = jsontype.Deref(f.Type).Elem(), items
	}
	if kindOf(single) == "number" {
		if s.numbers, err = takeNumberRules(constraints, jsontype.Deref(single).Kind()); err != nil {
			return nil, err
		}
	}
	if len(items) > 0 {
		own["items"] = items
	}
	if len(own) == 0 {
		return s, nil
	}

	text, err := json.Marshal(own)
	if err != nil {
		return nil, err
	}
	var schema jsonschema.Schema
	if err := json.Unmarshal(text, &schema); err != nil {
		return nil, err
	}
	s.others, err = schema.Resolve(nil)
	return s, err
}

// FormValue is a member that was converted from the path, the query or a form. The conversion rounds floats.
type FormValue struct {
	value any
	// sent has the original strings, except for empty ones.
	sent []string
}

// NewFormValue returns the member that was converted from the given strings.
func NewFormValue(converted json.RawMessage, texts []string) FormValue {
	var v FormValue
	v.value, _ = jsontype.Parse(converted)
	for _, text := range texts {
		if trimmed := strings.TrimSpace(text); trimmed != "" {
			v.sent = append(v.sent, trimmed)
		}
	}
	return v
}

// Check validates a result of [jsontype.Parse], whose members may be of type [FormValue]. It uses the JSON because the Go value
// does not show which fields were absent.
func (v *Validator) Check(given any) *Violation {
	return v.walk(v.request, given, make([]string, 0, 8)) // the path stays on the stack
}

func (v *Validator) walk(t reflect.Type, given any, path []string) *Violation {
	t = jsontype.Deref(t)
	if HidesFields(t) {
		return nil
	}
	list, _ := given.([]any)
	members, isObject := given.(object)
	switch t.Kind() {
	case reflect.Slice, reflect.Array:
		for _, element := range list {
			if err := v.walk(t.Elem(), element, path); err != nil {
				return err
			}
		}
	case reflect.Map:
		for _, name := range slices.Sorted(maps.Keys(members)) {
			if err := v.walk(t.Elem(), members[name], append(path, name)); err != nil {
				return err
			}
		}
	case reflect.Struct:
		if isObject {
			return v.walkStruct(t, members, path)
		}
	}
	return nil
}

func (v *Validator) walkStruct(t reflect.Type, members object, path []string) *Violation {
	fields, values := jsontype.Fields(t), object{}
	for name, value := range members {
		if f, ok := jsontype.Find(fields, name); ok {
			values[f.Name] = value
		}
	}

	for _, f := range fields {
		value, sent := values[f.Name], []string(nil)
		if converted, ok := value.(FormValue); ok {
			value, sent = converted.value, converted.sent
		}
		if text, ok := value.(string); ok && (f.Quoted || kindOf(f.Type) == "number") {
			value, _ = jsontype.Parse([]byte(text))
		}
		var invalid error
		if schema := v.schemas[fieldKey{t, f.Name}]; schema != nil && value != nil {
			invalid = schema.check(value, sent)
		}

		if missing := value == nil && IsRequired(f) && (v.SetByServer == nil || !v.SetByServer(f)); missing || invalid != nil {
			name := strings.Join(append(path, f.Name), ".")
			if missing {
				return &Violation{"field-missing", name, fmt.Sprintf("field %.200q is required", name)}
			}
			return &Violation{"field-value", name, fmt.Sprintf("field %.200q is invalid: %.300s", name, reasonOf(invalid))}
		}

		if err := v.walk(f.Type, value, append(path, f.Name)); err != nil {
			return err
		}
	}
	return nil
}

// reasonOf removes the schema locations from a validation error.
func reasonOf(err error) string {
	text := err.Error()
	for strings.HasPrefix(text, "validating ") {
		_, text, _ = strings.Cut(text, ": ")
	}
	return text
}
