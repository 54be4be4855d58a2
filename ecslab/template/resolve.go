package template

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxDepth bounds how deep a template may nest.
const maxDepth = 64

// noValue is what AWS::NoValue resolves to: the place it stands in is removed.
type noValue struct{}

// resolver evaluates one template.
type resolver struct {
	in         Input
	parameters map[string]any
	conditions map[string]*yaml.Node
	resources  map[string]*resource
}

// resource of a template, before it is resolved.
type resource struct {
	kind       string
	condition  string
	properties *yaml.Node
}

// entries are the keys and values of a mapping.
func entries(n *yaml.Node) map[string]*yaml.Node {
	all := map[string]*yaml.Node{}
	if n == nil || n.Kind != yaml.MappingNode {
		return all
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		all[n.Content[i].Value] = n.Content[i+1]
	}
	return all
}

func errorAt(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("template: line %d: %s", n.Line, fmt.Sprintf(format, args...))
}

// function is the name of the intrinsic function of a node, "" when it is none.
// Both ways to write it are known: !Sub x, and {Fn::Sub: x}.
func function(n *yaml.Node) (name string, argument *yaml.Node) {
	if strings.HasPrefix(n.Tag, "!") && !strings.HasPrefix(n.Tag, "!!") {
		return n.Tag[1:], n
	}
	if n.Kind == yaml.MappingNode && len(n.Content) == 2 {
		key := n.Content[0].Value
		if key == "Ref" || (key == "Condition" && n.Content[1].Kind == yaml.ScalarNode) {
			return key, n.Content[1]
		}
		if name, ok := strings.CutPrefix(key, "Fn::"); ok {
			return name, n.Content[1]
		}
	}
	return "", nil
}

// value resolves a node.
func (r *resolver) value(n *yaml.Node, depth int) (any, error) {
	if depth > maxDepth {
		return nil, errorAt(n, "nested deeper than %d", maxDepth)
	}
	if name, argument := function(n); name != "" {
		return r.call(name, argument, depth)
	}

	switch n.Kind {
	case yaml.ScalarNode:
		var v any
		if err := n.Decode(&v); err != nil {
			return nil, errorAt(n, "%v", err)
		}
		return v, nil
	case yaml.SequenceNode:
		return r.list(n, depth)
	case yaml.MappingNode:
		all := map[string]any{}
		for i := 0; i+1 < len(n.Content); i += 2 {
			v, err := r.value(n.Content[i+1], depth+1)
			if err != nil {
				return nil, err
			}
			if _, gone := v.(noValue); !gone {
				all[n.Content[i].Value] = v
			}
		}
		return all, nil
	case yaml.AliasNode, yaml.DocumentNode:
		return nil, errorAt(n, "aliases are not part of CloudFormation's YAML")
	}
	return nil, errorAt(n, "is nothing that is known")
}

func (r *resolver) list(n *yaml.Node, depth int) ([]any, error) {
	all := []any{}
	for _, c := range n.Content {
		v, err := r.value(c, depth+1)
		if err != nil {
			return nil, err
		}
		if _, gone := v.(noValue); !gone {
			all = append(all, v)
		}
	}
	return all, nil
}

// arguments of a function that takes a list of a known length.
func arguments(n *yaml.Node, name string, least, most int) ([]*yaml.Node, error) {
	if n.Kind != yaml.SequenceNode || len(n.Content) < least || len(n.Content) > most {
		return nil, errorAt(n, "%s takes a list of %d to %d", name, least, most)
	}
	return n.Content, nil
}

func (r *resolver) call(name string, n *yaml.Node, depth int) (any, error) {
	depth++
	if depth > maxDepth {
		return nil, errorAt(n, "nested deeper than %d", maxDepth)
	}
	switch name {
	case "Ref":
		return r.ref(n, n.Value)
	case "GetAtt":
		return r.attribute(n)
	case "Sub":
		return r.substitute(n)
	case "If":
		a, err := arguments(n, name, 3, 3)
		if err != nil {
			return nil, err
		}
		yes, err := r.condition(a[0], a[0].Value, depth)
		if err != nil {
			return nil, err
		}
		if yes {
			return r.value(a[1], depth)
		}
		return r.value(a[2], depth)
	case "Join":
		return r.join(n, depth)
	case "Split", "Select":
		return r.splitOrSelect(name, n, depth)
	case "Equals", "Not", "And", "Or", "Condition":
		return r.evalBool(name, n, depth)
	}
	return nil, errorAt(n, "the function %s is not known to the lab", name)
}

// splitOrSelect evaluates Fn::Split or Fn::Select.
func (r *resolver) splitOrSelect(name string, n *yaml.Node, depth int) (any, error) {
	a, err := r.list(n, depth)
	if err != nil {
		return nil, err
	}
	if len(a) != 2 {
		return nil, errorAt(n, "%s takes a list of 2", name)
	}

	if name == "Split" {
		var parts []any
		for part := range strings.SplitSeq(fmt.Sprint(a[1]), fmt.Sprint(a[0])) {
			parts = append(parts, part)
		}
		return parts, nil
	}
	index, isNumber := a[0].(int)
	list, _ := a[1].([]any)
	if !isNumber || index < 0 || index >= len(list) {
		return nil, errorAt(n, "Select has no element %v", a[0])
	}
	return list[index], nil
}

// evalBool evaluates a function that is true or false.
func (r *resolver) evalBool(name string, n *yaml.Node, depth int) (bool, error) {
	switch name {
	case "Condition":
		return r.condition(n, n.Value, depth)
	case "Equals":
		a, err := arguments(n, name, 2, 2)
		if err != nil {
			return false, err
		}
		left, err := r.value(a[0], depth)
		if err != nil {
			return false, err
		}
		right, err := r.value(a[1], depth)
		return fmt.Sprint(left) == fmt.Sprint(right), err
	}

	most := 10
	if name == "Not" {
		most = 1
	}
	a, err := arguments(n, name, 1, most)
	if err != nil {
		return false, err
	}

	result := name == "And"
	for _, c := range a {
		v, err := r.value(c, depth+1)
		if err != nil {
			return false, err
		}
		yes, ok := v.(bool)
		if !ok {
			return false, errorAt(c, "%s takes conditions", name)
		}

		switch name {
		case "Not":
			return !yes, nil
		case "And":
			result = result && yes
		case "Or":
			result = result || yes
		}
	}
	return result, nil
}

func (r *resolver) condition(n *yaml.Node, name string, depth int) (bool, error) {
	c, ok := r.conditions[name]
	if !ok {
		return false, errorAt(n, "there is no condition %q", name)
	}
	v, err := r.value(c, depth+1)
	if err != nil {
		return false, err
	}
	yes, ok := v.(bool)
	if !ok {
		return false, errorAt(c, "the condition %s is not true or false", name)
	}
	return yes, nil
}

func (r *resolver) join(n *yaml.Node, depth int) (any, error) {
	a, err := arguments(n, "Join", 2, 2)
	if err != nil {
		return nil, err
	}
	v, err := r.value(a[1], depth)
	if err != nil {
		return nil, err
	}

	list, ok := v.([]any)
	if !ok {
		return nil, errorAt(a[1], "Join takes a list")
	}
	var parts []string
	for _, p := range list {
		parts = append(parts, fmt.Sprint(p))
	}
	return strings.Join(parts, a[0].Value), nil
}

// ref is what Ref gives for a parameter, a pseudo parameter or a resource.
func (r *resolver) ref(n *yaml.Node, name string) (any, error) {
	switch name {
	case "AWS::Region":
		return r.in.Region, nil
	case "AWS::AccountId":
		return r.in.Account, nil
	case "AWS::Partition":
		return "aws", nil
	case "AWS::StackName":
		return r.in.Stack, nil
	case "AWS::URLSuffix":
		return "amazonaws.com", nil
	case "AWS::NoValue":
		return noValue{}, nil
	}

	if v, ok := r.parameters[name]; ok {
		return v, nil
	}
	if res, ok := r.resources[name]; ok {
		return r.in.identity(name, res.kind), nil
	}
	return nil, errorAt(n, "%q is neither a parameter nor a resource", name)
}

func (r *resolver) attribute(n *yaml.Node) (any, error) {
	text := n.Value
	if n.Kind == yaml.SequenceNode {
		var parts []string
		for _, c := range n.Content {
			parts = append(parts, c.Value)
		}
		text = strings.Join(parts, ".")
	}
	name, attribute, ok := strings.Cut(text, ".")
	res, known := r.resources[name]
	if !ok || !known {
		return nil, errorAt(n, "%q is no attribute of a resource", text)
	}
	return r.in.attribute(name, res.kind, attribute), nil
}

// placeholder of Sub: ${Name}, ${Name.Attribute}, and ${!literal}.
func placeholder() *regexp.Regexp { return regexp.MustCompile(`\$\{([^}]*)\}`) }

func (r *resolver) substitute(n *yaml.Node) (any, error) {
	if n.Kind != yaml.ScalarNode {
		return nil, errorAt(n, "Sub with a list of its own variables is not known to the lab")
	}
	var errs []error
	text := placeholder().ReplaceAllStringFunc(n.Value, func(found string) string {
		name := found[2 : len(found)-1]
		if literal, ok := strings.CutPrefix(name, "!"); ok {
			return "${" + literal + "}"
		}
		var v any
		var err error
		if strings.Contains(name, ".") {
			v, err = r.attribute(&yaml.Node{Kind: yaml.ScalarNode, Value: name, Line: n.Line})
		} else {
			v, err = r.ref(n, name)
		}
		errs = append(errs, err)
		return fmt.Sprint(v)
	})
	return text, errors.Join(errs...)
}

// parameter is what a template says of one.
type parameter struct {
	Type, AllowedPattern, ConstraintDescription string
	Default                                     any
	AllowedValues                               []any
	MinValue, MaxValue                          *float64
}

// takeParameters checks the values that are given and fills in defaults.
func (r *resolver) takeParameters(n *yaml.Node) error {
	var errs []error
	declared := entries(n)
	for name := range r.in.Parameters {
		if declared[name] == nil {
			errs = append(errs, fmt.Errorf("template: there is no parameter %s: it has %s", name, strings.Join(slices.Sorted(maps.Keys(declared)), ", ")))
		}
	}

	for _, name := range slices.Sorted(maps.Keys(declared)) {
		var p parameter
		v, err := r.value(declared[name], 0)
		if err == nil {
			err = decode(v, &p)
		}
		if err != nil {
			errs = append(errs, errorAt(declared[name], "parameter %s: %v", name, err))
			continue
		}

		text, given := r.in.Parameters[name]
		switch {
		case given:
		case p.Default != nil:
			text = fmt.Sprint(p.Default)
		default:
			errs = append(errs, fmt.Errorf("template: parameter %s has no default: give it a value", name))
			continue
		}

		if err := p.check(text); err != nil {
			errs = append(errs, fmt.Errorf("template: parameter %s: %w", name, err))
			continue
		}
		r.parameters[name] = p.value(text)
	}
	return errors.Join(errs...)
}

func (p parameter) check(text string) error {
	if len(p.AllowedValues) > 0 && !slices.ContainsFunc(p.AllowedValues, func(v any) bool { return fmt.Sprint(v) == text }) {
		return fmt.Errorf("%q is none of %v", text, p.AllowedValues)
	}
	if p.AllowedPattern != "" {
		pattern, err := regexp.Compile("^(?:" + p.AllowedPattern + ")$")
		if err != nil {
			return err
		}
		if !pattern.MatchString(text) {
			return fmt.Errorf("%q does not match %s: %s", text, p.AllowedPattern, p.ConstraintDescription)
		}
	}

	if p.Type != "Number" {
		return nil
	}
	v, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil:
		return fmt.Errorf("%q is not a number", text)
	case p.MinValue != nil && v < *p.MinValue:
		return fmt.Errorf("%s is less than %v", text, *p.MinValue)
	case p.MaxValue != nil && v > *p.MaxValue:
		return fmt.Errorf("%s is more than %v", text, *p.MaxValue)
	}
	return nil
}

func (p parameter) value(text string) any {
	if !strings.HasPrefix(p.Type, "List<") && p.Type != "CommaDelimitedList" {
		return text
	}
	var list []any
	for part := range strings.SplitSeq(text, ",") {
		list = append(list, strings.TrimSpace(part))
	}
	return list
}
