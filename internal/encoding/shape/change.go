package shape

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"
)

// Variable is the environment variable that confirms changes.
const Variable = "HOLDFAST_ACCEPT_CHANGES"

// DevVariable is set for the nodes of the command dev. They only warn about changes, which are frequent during development.
const DevVariable = "HOLDFAST_DEV_NODE"

// A Change describes a value that has both lost and gained fields, which suggests that a field was renamed.
type Change struct {
	Type   string   `json:"-"`
	Value  string   `json:"value"`
	Lost   []string `json:"lost"`
	Gained []string `json:"gained"`
}

// ChangeOf returns the change that would explain why a stored value does not match its Go type. paths lists all fields
// of the type. unknown lists the fields that only the stored JSON has, and lacking lists the fields that only the type has.
// For example, the unknown field "items.sku-7.memo" and the lacking field "items.sku-7.note" result in
//
//	Change{Lost: []string{"items.*.memo"}, Gained: []string{"items.*.note"}}
//
// if items is a map, because [WithoutKeys] replaces the keys of maps. If lacking is empty, Gained has the placeholder "-",
// because [ParseChanges] requires both sides.
func ChangeOf(entityType, value string, paths, unknown, lacking []string) Change {
	if len(lacking) == 0 {
		return Change{entityType, value, WithoutKeys(paths, unknown), []string{"-"}}
	}
	return Change{entityType, value, WithoutKeys(paths, unknown), WithoutKeys(paths, lacking)}
}

// String returns the text that confirms the change, such as "account/deposited:memo+note=channel".
func (c Change) String() string {
	return fmt.Sprintf("%s/%s:%s=%s", join(c.Type), join(c.Value), join(c.Lost...), join(c.Gained...))
}

// join escapes names, so that they contain no separators.
func join(names ...string) string {
	escaped, readable := make([]string, len(names)), strings.NewReplacer("+", "%20", "%2A", "*")
	for i, name := range names {
		escaped[i] = readable.Replace(url.QueryEscape(name))
	}
	return strings.Join(escaped, "+")
}

// ParseChanges parses results of [Change.String] that are separated by commas, semicolons or white space. It ignores quotes.
func ParseChanges(text string) ([]Change, error) {
	var changes []Change
	isSeparator := func(r rune) bool { return strings.ContainsRune(`,;"'`, r) || unicode.IsSpace(r) }
	for word := range strings.FieldsFuncSeq(text, isSeparator) {
		typ, rest, _ := strings.Cut(word, "/")
		value, rest, _ := strings.Cut(rest, ":")
		lost, gained, _ := strings.Cut(rest, "=")
		parts := [][]string{{typ, value}, strings.Split(lost, "+"), strings.Split(gained, "+")}
		for _, names := range parts {
			for i := range names {
				name, err := url.PathUnescape(names[i])
				if err != nil || name == "" {
					return nil, fmt.Errorf("a change must have the form TYPE/VALUE:REMOVED=ADDED, such as account/deposited:memo=channel; got %.100q", word)
				}
				names[i] = name
			}
		}
		changes = append(changes, Change{parts[0][0], parts[0][1], parts[1], parts[2]})
	}
	return changes, nil
}

// Confirmed lists the changes of one entity type that are deliberate.
type Confirmed []Change

func (cs Confirmed) fields(value string) (lost, gained []string) {
	for _, c := range cs {
		if c.Value == value {
			lost, gained = append(lost, c.Lost...), append(gained, c.Gained...)
		}
	}
	return lost, gained
}

// Lost returns the fields of a value that the changes remove.
func (cs Confirmed) Lost(value string) []string {
	lost, _ := cs.fields(value)
	return lost
}

// Includes reports whether all fields of a change are confirmed.
func (cs Confirmed) Includes(c Change) bool {
	lost, gained := cs.fields(c.Value)
	return AllWithin(lost, c.Lost) && AllWithin(gained, c.Gained)
}

// Explains reports whether the changes account for a stored value that has unknown fields and lacks others. That
// includes a value that was stored after the change and is read after a rollback.
func (cs Confirmed) Explains(value string, unknown, lacking []string) bool {
	lost, gained := cs.fields(value)
	return AllWithin(lost, unknown) || (AllWithin(gained, unknown) && slices.ContainsFunc(lacking, func(f string) bool { return Within(lost, f) }))
}

// AllWithin reports whether [Within] is true for each of the fields.
func AllWithin(paths, fields []string) bool {
	return !slices.ContainsFunc(fields, func(f string) bool { return !Within(paths, f) })
}
