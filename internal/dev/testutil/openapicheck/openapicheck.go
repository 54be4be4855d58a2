// Package openapicheck validates requests and responses against an OpenAPI 3.1 document in tests. It
// finds the applicable schema and passes it to a JSON Schema 2020-12 validator.
package openapicheck

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/url"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// location names the document among the schemas.
const location = "https://holdfast.invalid/openapi.json"

// Document is an OpenAPI document.
type Document struct {
	root     map[string]any
	compiler *jsonschema.Compiler
}

// Parse reads a document and reports everything that is wrong with it: missing
// parts, references that lead nowhere, schemas that are none, and parameters of
// paths that are not declared.
func Parse(data []byte) (*Document, error) {
	parsed, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	root, ok := parsed.(map[string]any)
	if !ok {
		return nil, errors.New("openapicheck: the document is not an object")
	}
	d := &Document{root: root, compiler: jsonschema.NewCompiler()}
	d.compiler.DefaultDraft(jsonschema.Draft2020)
	d.compiler.AssertFormat()
	if err := d.compiler.AddResource(location, parsed); err != nil {
		return nil, err
	}
	return d, d.check()
}

// check reports all problems with the document's version, info, references, schemas and operations.
func (d *Document) check() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf("openapicheck: "+format, args...)) }
	if v, _ := d.root["openapi"].(string); !strings.HasPrefix(v, "3.1.") {
		bad("openapi is %q, want 3.1.x", v)
	}

	for _, name := range []string{"title", "version"} {
		if text, _ := lookUpPath(d.root, "info", name).(string); text == "" {
			bad("info.%s is missing", name)
		}
	}

	var visit func(path []string, v any)
	visit = func(path []string, v any) {
		switch v := v.(type) {
		case map[string]any:
			if target, ok := v["$ref"].(string); ok {
				if _, err := d.resolve(v); err != nil {
					bad("%s: %q leads nowhere", strings.Join(path, "/"), target)
				}
			}
			for name, child := range v {
				visit(append(slices.Clip(path), escape(name)), child)
				if name != "schema" && strings.Join(path, "/") != "components/schemas" {
					continue
				}
				if _, err := d.compiler.Compile(location + "#/" + strings.Join(append(slices.Clip(path), escape(name)), "/")); err != nil {
					bad("%s/%s is no schema: %w", strings.Join(path, "/"), name, err)
				}
			}
		case []any:
			for i, child := range v {
				visit(append(slices.Clip(path), fmt.Sprint(i)), child)
			}
		}
	}

	visit(nil, d.root)
	for _, op := range d.Operations() {
		errs = append(errs, d.checkOperation(op))
	}
	return errors.Join(errs...)
}

func (d *Document) checkOperation(op Operation) error {
	var errs []error
	declared := map[string]bool{}
	params, _ := op.Spec["parameters"].([]any)
	for _, p := range params {
		spec, err := d.resolve(p)
		if err != nil {
			return err
		}
		if spec["in"] == "path" {
			declared[fmt.Sprint(spec["name"])] = true
			if spec["required"] != true {
				errs = append(errs, fmt.Errorf("openapicheck: %s: parameter %v of the path is not required", op, spec["name"]))
			}
		}
	}

	for part := range strings.SplitSeq(op.Path, "/") {
		if name, ok := strings.CutPrefix(part, "{"); ok && !declared[strings.TrimSuffix(name, "}")] {
			errs = append(errs, fmt.Errorf("openapicheck: %s: parameter %s is not declared", op, part))
		}
	}

	responses, _ := op.Spec["responses"].(map[string]any)
	for status, r := range responses {
		if spec, err := d.resolve(r); err != nil || spec["description"] == nil {
			errs = append(errs, fmt.Errorf("openapicheck: %s: response %s has no description", op, status))
		}
	}

	if len(responses) == 0 || op.Spec["operationId"] == nil {
		errs = append(errs, fmt.Errorf("openapicheck: %s has no responses or no operationId", op))
	}
	return errors.Join(errs...)
}

// Operation is a method of a path.
type Operation struct {
	Method, Path string
	Spec         map[string]any
}

// String returns "GET /path".
func (o Operation) String() string { return o.Method + " " + o.Path }

// Operations returns all of them, by path and method.
func (d *Document) Operations() []Operation {
	var out []Operation
	paths, _ := d.root["paths"].(map[string]any)
	for path, methods := range paths {
		specs, _ := methods.(map[string]any)
		for method, spec := range specs {
			if s, ok := spec.(map[string]any); ok {
				out = append(out, Operation{strings.ToUpper(method), path, s})
			}
		}
	}
	slices.SortFunc(out, func(a, b Operation) int { return strings.Compare(a.Path+a.Method, b.Path+b.Method) })
	return out
}

// Find returns the operation of a request; a path without parameters goes before
// one with them.
func (d *Document) Find(method string, u *url.URL) (Operation, bool) {
	var best Operation
	for _, op := range d.Operations() {
		if op.Method == method && matches(op.Path, u.EscapedPath()) && (best.Path == "" || strings.Count(op.Path, "{") < strings.Count(best.Path, "{")) {
			best = op
		}
	}
	return best, best.Path != ""
}

func matches(pattern, path string) bool {
	want, got := strings.Split(pattern, "/"), strings.Split(path, "/")
	if len(want) != len(got) {
		return false
	}
	for i := range want {
		if want[i] != got[i] && !strings.HasPrefix(want[i], "{") {
			return false
		}
	}
	return true
}

// Answer holds an answer against the document.
func (d *Document) Answer(op Operation, status int, contentType string, body []byte) error {
	spec, err := d.resolve(lookUpPath(op.Spec, "responses", fmt.Sprint(status)))
	if err != nil {
		return fmt.Errorf("openapicheck: %s: status %d is not documented", op, status)
	}
	kind, _, err := mime.ParseMediaType(contentType)
	if err != nil {
		return fmt.Errorf("openapicheck: %s: content type %q: %w", op, contentType, err)
	}

	content, _ := spec["content"].(map[string]any)
	media, ok := content[kind].(map[string]any)
	if !ok {
		return fmt.Errorf("openapicheck: %s: status %d with %s is not documented", op, status, kind)
	}
	if media["schema"] == nil || !strings.HasSuffix(kind, "json") {
		return nil
	}
	return d.validate(media["schema"], body)
}

func (d *Document) validate(schema any, body []byte) error {
	text, err := json.Marshal(schema)
	if err != nil {
		return err
	}
	// A schema of its own that refers to the document.
	parsed, err := jsonschema.UnmarshalJSON(bytes.NewReader(bytes.ReplaceAll(text, []byte(`"$ref":"#/`), []byte(`"$ref":"`+location+`#/`))))
	if err != nil {
		return err
	}

	c := jsonschema.NewCompiler()
	c.DefaultDraft(jsonschema.Draft2020)
	c.AssertFormat()
	if err := errors.Join(c.AddResource(location, d.root), c.AddResource("https://holdfast.invalid/answer.json", parsed)); err != nil {
		return err
	}

	s, err := c.Compile("https://holdfast.invalid/answer.json")
	if err != nil {
		return err
	}
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("openapicheck: the answer is not JSON: %w", err)
	}
	return s.Validate(v)
}

// resolve follows a reference within the document.
func (d *Document) resolve(v any) (map[string]any, error) {
	for range 10 {
		spec, ok := v.(map[string]any)
		if !ok {
			return nil, errors.New("openapicheck: there is nothing")
		}
		target, ok := spec["$ref"].(string)
		if !ok {
			return spec, nil
		}

		pointer, ok := strings.CutPrefix(target, "#/")
		if !ok {
			return nil, fmt.Errorf("openapicheck: %q is not within the document", target)
		}
		var names []string
		for name := range strings.SplitSeq(pointer, "/") {
			names = append(names, strings.NewReplacer("~1", "/", "~0", "~").Replace(name))
		}
		v = lookUpPath(d.root, names...)
	}
	return nil, errors.New("openapicheck: a reference goes round in circles")
}

func lookUpPath(v any, names ...string) any {
	for _, name := range names {
		m, ok := v.(map[string]any)
		if !ok {
			return nil
		}
		v = m[name]
	}
	return v
}

func escape(name string) string {
	return url.PathEscape(strings.NewReplacer("~", "~0", "/", "~1").Replace(name))
}
