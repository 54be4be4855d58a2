package template

import (
	"encoding/json"
	"path"
	"slices"
	"strings"
)

// texts is a list that a template may also write as one string.
type texts []string

// UnmarshalJSON implements [json.Unmarshaler].
func (n *texts) UnmarshalJSON(raw []byte) error {
	var one string
	if json.Unmarshal(raw, &one) == nil {
		*n = texts{one}
		return nil
	}
	return json.Unmarshal(raw, (*[]string)(n))
}

// Statement of a role's policy: what may be done, and with what.
type Statement struct {
	Effect           string
	Action, Resource texts
}

// Role is what a template allows a task.
type Role []Statement

// role is an IAM role as a template writes it.
type role struct {
	Policies []struct {
		PolicyDocument struct{ Statement []Statement }
	}
}

// Actions of one service of AWS, such as "dynamodb", that a role names, sorted.
func (r Role) Actions(service string) []string {
	var all []string
	for _, s := range r {
		for _, action := range s.Action {
			if strings.HasPrefix(action, service+":") {
				all = append(all, action)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Allows reports whether a role may do something with a resource, by its ARN. Conditions
// are taken as met.
func (r Role) Allows(action, resource string) bool {
	allowed := false
	for _, s := range r {
		if !slices.ContainsFunc(s.Action, func(p string) bool { return matchesPattern(p, action) }) ||
			!slices.ContainsFunc(s.Resource, func(p string) bool { return matchesPattern(p, resource) }) {
			continue
		}
		if s.Effect != "Allow" {
			return false
		}
		allowed = true
	}
	return allowed
}

// matchesPattern compares a name with a pattern of IAM, whose * goes over any character.
func matchesPattern(pattern, name string) bool {
	flat := strings.NewReplacer("/", "\x00", "[", `\[`, `\`, `\\`)
	ok, err := path.Match(flat.Replace(pattern), strings.ReplaceAll(name, "/", "\x00"))
	return ok && err == nil
}
