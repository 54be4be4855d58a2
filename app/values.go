package app

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// List is the type of a flag whose values are separated by commas or newlines. Spaces around the
// values are removed.
type List []string

// UnmarshalText implements [encoding.TextUnmarshaler]. It replaces the previous values, so that a
// command-line flag overrides the corresponding environment variable.
func (l *List) UnmarshalText(text []byte) error {
	*l = splitList(text, ",\r\n")
	return nil
}

// sources is like [List], but its values are separated by semicolons or newlines because they may
// contain commas.
type sources []string

// UnmarshalText implements [encoding.TextUnmarshaler].
func (s *sources) UnmarshalText(text []byte) error {
	*s = splitList(text, ";\r\n")
	return nil
}

// splitList returns the non-empty values of a list, without surrounding spaces.
func splitList(text []byte, separators string) []string {
	values := []string{}
	for value := range strings.FieldsFuncSeq(string(text), func(r rune) bool { return strings.ContainsRune(separators, r) }) {
		value = strings.TrimSpace(value)
		if value != "" {
			values = append(values, value)
		}
	}
	return values
}

// parameters is the type of a flag with NAME=VALUE pairs that are separated by semicolons.
type parameters map[string]string

// UnmarshalText implements [encoding.TextUnmarshaler]. It adds to the previous parameters, and
// replaces those with the same name.
func (p *parameters) UnmarshalText(text []byte) error {
	if *p == nil {
		*p = parameters{}
	}
	for _, parameter := range splitList(text, ";\r\n") {
		name, value, ok := strings.Cut(parameter, "=")
		if !ok || name == "" {
			return fmt.Errorf("expected NAME=VALUE but got %q", parameter)
		}
		(*p)[name] = value
	}
	return nil
}

// Path is the type of a flag that holds a file or directory name. A leading ~/ is replaced with the
// home directory, and a relative path is made absolute.
type Path string

// UnmarshalText implements [encoding.TextUnmarshaler].
func (p *Path) UnmarshalText(text []byte) error {
	name := string(text)
	if name == "" {
		*p = ""
		return nil
	}

	if rest, ok := strings.CutPrefix(name, "~/"); ok {
		home, err := os.UserHomeDir()
		if err != nil {
			return err
		}
		name = filepath.Join(home, rest)
	}

	// A health check in a container may have no working directory. It also parses the defaults, so
	// that must not be an error.
	if absolute, err := filepath.Abs(name); err == nil {
		name = absolute
	}
	*p = Path(name)
	return nil
}
