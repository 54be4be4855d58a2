package app

import (
	"cmp"
	"encoding"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/alexflint/go-arg"
	"github.com/alexflint/go-scalar"

	"github.com/holdfast-go/holdfast/internal/cli"
	"github.com/holdfast-go/holdfast/internal/input/spelling"
	"github.com/holdfast-go/holdfast/internal/input/textfile"
)

// setting is a field that can be set by a flag, an environment variable or both.
type setting struct {
	flag, short, env string // empty if there is none
	positional       bool
	required         bool
	kind             reflect.Type
}

// settingsOf returns the settings of pointers to structs, as go-arg reads their tags. It ignores
// other values.
func settingsOf(flags ...any) []setting {
	var out []setting
	for _, f := range flags {
		if isStructPointer(f) {
			out = append(out, fieldSettings(reflect.TypeOf(f).Elem())...)
		}
	}
	return out
}

func isStructPointer(v any) bool {
	p := reflect.ValueOf(v)
	return p.Kind() == reflect.Pointer && p.Elem().Kind() == reflect.Struct
}

func fieldSettings(of reflect.Type) []setting {
	var out []setting
	for field := range of.Fields() {
		switch {
		case field.Tag.Get("arg") == "-":
		case field.Anonymous && field.Type.Kind() == reflect.Struct:
			out = append(out, fieldSettings(field.Type)...)
		case field.IsExported():
			out = append(out, newSetting(field))
		}
	}
	return out
}

func newSetting(field reflect.StructField) setting {
	s := setting{flag: "--" + strings.ToLower(field.Name), kind: field.Type}
	if s.kind.Kind() == reflect.Pointer {
		s.kind = s.kind.Elem()
	}
	for part := range strings.SplitSeq(field.Tag.Get("arg"), ",") {
		key, value, _ := strings.Cut(strings.TrimSpace(part), ":")
		switch {
		case strings.HasPrefix(key, "--"):
			s.flag = key
		case strings.HasPrefix(key, "-"):
			s.short = key
		case key == "env":
			s.env = cmp.Or(value, strings.ToUpper(field.Name))
		case key == "positional" || key == "subcommand":
			s.positional = true
		case key == "required":
			s.required = true
		}
	}

	if s.positional || s.flag == "--" {
		s.flag = ""
	}
	return s
}

// findSetting returns the setting that an argument such as --zone=a refers to. Like go-arg, it accepts
// any number of leading dashes.
func findSetting(settings []setting, word string) (setting, bool) {
	name, _, _ := strings.Cut(word, "=")
	bare := strings.TrimLeft(name, "-")
	i := slices.IndexFunc(settings, func(s setting) bool { return s.flag == "--"+bare || s.short == "-"+bare })
	if i < 0 || bare == name {
		return setting{}, false
	}
	return settings[i], true
}

// validate reports flag structs that cannot be parsed, and names that are used twice.
func (c command) validate() error {
	var errs []error
	for _, f := range c.flags {
		if f != nil && !isStructPointer(f) {
			errs = append(errs, fmt.Errorf("the flags of %s must be a non-nil pointer to a struct; got %T", c.name, f))
		}
	}

	seen := map[string]bool{"--help": true, "-h": true}
	for _, s := range settingsOf(c.flags...) {
		for _, name := range []string{s.flag, s.short, s.env} {
			if name != "" && seen[name] {
				errs = append(errs, fmt.Errorf("the command %s already has %s: rename the program's own setting", c.name, name))
			}
			seen[name] = true
		}
	}
	return errors.Join(errs...)
}

// commandLine is a parsed command line. The values are in the command's flag structs.
type commandLine struct {
	help     bool // help was printed, so the command must not run
	args     []string
	settings []setting
}

// count returns how often a flag occurs in the arguments.
func (l commandLine) count(flag string) (n int) {
	for _, word := range l.args {
		if s, ok := findSetting(l.settings, word); ok && s.flag == flag {
			n++
		}
	}
	return n
}

// hasAny reports whether any of the flags was set, by an argument or by its variable.
func (l commandLine) hasAny(flags ...string) bool {
	return slices.ContainsFunc(l.settings, func(s setting) bool {
		return slices.Contains(flags, s.flag) && (l.count(s.flag) > 0 || (s.env != "" && os.Getenv(s.env) != ""))
	})
}

// argsFor returns the arguments that set fields of the given flag structs, with their values.
func (l commandLine) argsFor(flags ...any) []string {
	var out []string
	wanted, keep := settingsOf(flags...), false
	for _, word := range l.args {
		if _, ok := findSetting(l.settings, word); ok {
			_, keep = findSetting(wanted, word)
		}
		if keep {
			out = append(out, word)
		}
	}
	return out
}

// parse fills in the flag structs of a command from its arguments and the environment. Unlike
// go-arg, it reports all invalid values rather than only the first.
func (p Program) parse(c command, args []string, help io.Writer) (commandLine, error) {
	where := p.Name + " " + c.name
	parser, err := arg.NewParser(arg.Config{Program: where}, slices.DeleteFunc(slices.Clone(c.flags), func(f any) bool { return f == nil })...)
	if err != nil {
		return commandLine{}, Usagef("the flags of %s are invalid: %w", c.name, err)
	}

	line := commandLine{settings: settingsOf(c.flags...)}
	args, argsErr := normalizeArgs(line.settings, args)
	line.args = args
	variablesErr := normalizeVariables(line.settings)
	_, mistyped := p.unknownVariables(os.Environ(), args)
	err = parser.Parse(splitEmpty(args))
	if errors.Is(err, arg.ErrHelp) {
		parser.WriteHelp(help)
		_, err = fmt.Fprintf(help, "\n'%s --version' prints the version.\n", p.Name)
		return commandLine{help: true}, err
	}

	if err = cmp.Or(errors.Join(variablesErr, argsErr, mistyped), err, line.checkLists()); err != nil {
		return commandLine{}, Usagef("%w (see '%s --help')", err, where)
	}
	return line, nil
}

// splitEmpty rewrites --flag= as two arguments, because go-arg would use the next argument as the
// value.
func splitEmpty(args []string) []string {
	var out []string
	for i, word := range args {
		if word == "--" {
			return append(out, args[i:]...)
		}
		if name, ok := strings.CutSuffix(word, "="); ok && strings.HasPrefix(word, "-") && !strings.Contains(name, "=") {
			out = append(out, name, "")
			continue
		}
		out = append(out, word)
	}
	return out
}

// checkLists rejects a list flag that is repeated, because only its last value would be used.
func (l commandLine) checkLists() error {
	separators := map[reflect.Type]string{reflect.TypeFor[List](): "commas", reflect.TypeFor[sources](): "semicolons"}
	for _, s := range l.settings {
		if n := l.count(s.flag); n > 1 && separators[s.kind] != "" {
			return fmt.Errorf("%s is given %d times: give it once, with all values separated by %s", s.flag, n, separators[s.kind])
		}
	}
	return nil
}

// normalizeVariables normalizes the environment variables of the settings for the parser, and unsets
// those that are empty. It reports invalid values.
func normalizeVariables(settings []setting) error {
	var errs []error
	for _, s := range settings {
		text, ok := os.LookupEnv(s.env)
		if !ok {
			continue
		}
		// A value from $(cat FILE) may start with a byte order mark.
		tidy := s.normalize(strings.TrimSpace(strings.TrimPrefix(text, "\ufeff")))
		if s.dropsQuotes(tidy) {
			tidy = textfile.Unquote(tidy)
		}
		if tidy == "" {
			errs = append(errs, os.Unsetenv(s.env))
			continue
		}
		if textfile.IsReference(tidy) {
			errs = append(errs, fmt.Errorf("%s %w", s.env, textfile.ErrReference))
			continue
		}
		if tidy != text {
			errs = append(errs, os.Setenv(s.env, tidy))
		}
		errs = append(errs, s.check(s.env, tidy))
	}
	return errors.Join(errs...)
}

// normalizeArgs normalizes arguments for the parser. It reports unknown flags and invalid values.
func normalizeArgs(settings []setting, args []string) ([]string, error) {
	var errs []error
	tidy := slices.Clone(args)
	for i := 0; i < len(tidy) && tidy[i] != "--"; i++ {
		name, value, hasValue := strings.Cut(tidy[i], "=")
		s, known := findSetting(settings, name)
		switch {
		case !known && strings.HasPrefix(name, "--") && name != "--help":
			var flags []string
			for _, s := range settings {
				flags = append(flags, s.flag)
			}
			errs = append(errs, fmt.Errorf("unknown argument %s%s", name, spelling.Suggestion(name, flags)))
		case !known:
		case hasValue:
			value = s.normalize(value)
			tidy[i] = name + "=" + value
			errs = append(errs, s.check(name, value))
		case s.kind.Kind() != reflect.Bool && i+1 < len(tidy) && !strings.HasPrefix(tidy[i+1], "-"):
			i++
			tidy[i] = s.withoutDays(tidy[i])
			errs = append(errs, s.check(name, tidy[i]))
		}
	}
	return tidy, errors.Join(errs...)
}

// dropsQuotes reports whether the quotes around the value of a string variable are removed. They are
// kept where a store may already have been created with them, and in the program's own variables.
func (s setting) dropsQuotes(text string) bool {
	switch s.flag {
	case "--cluster":
		return false
	case "--data", "--journal":
		if _, err := os.Stat(text); err == nil {
			return false
		}
	}
	return s.kind.Kind() == reflect.String && slices.ContainsFunc(settingsOf(&nodeFlags{}), func(own setting) bool { return own.env == s.env })
}

// normalize translates on, off, yes and no for booleans. It also removes the quotes that
// 'docker run --env-file' leaves around a value. For strings, see dropsQuotes.
func (s setting) normalize(text string) string {
	if s.kind.Kind() != reflect.String {
		text = textfile.Unquote(text)
	}
	text = s.withoutDays(text)
	if s.kind.Kind() == reflect.Bool {
		switch strings.ToLower(text) {
		case "on", "yes":
			return "true"
		case "off", "no":
			return "false"
		}
	}
	return text
}

// withoutDays rewrites a duration such as 7d in the units that the parser knows.
func (s setting) withoutDays(text string) string {
	if d, err := cli.ParseDuration(text); err == nil && s.kind == reflect.TypeFor[time.Duration]() && strings.Contains(text, "d") {
		return d.String()
	}
	return text
}

// check returns an error if text is not a valid value. The error quotes the value. Secrets are
// strings, which are always valid.
func (s setting) check(name, text string) error {
	if !scalar.CanParse(s.kind) { // a slice or map, which go-arg splits first
		return nil
	}
	value := reflect.New(s.kind).Elem()
	err := scalar.ParseValue(value, text)
	if err == nil {
		return nil
	}

	want := err.Error()
	switch {
	case s.kind == reflect.TypeFor[time.Duration]():
		want = "it must be a time with its unit, such as 500ms, 10s or 2m"
	case s.kind == reflect.TypeFor[slog.Level]():
		want = "it must be debug, info, warn or error"
	case reflect.PointerTo(s.kind).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()):
	case s.kind.Kind() == reflect.Bool:
		want = "it must be true or false"
	case value.CanFloat():
		want = "it must be a number"
	case value.CanInt():
		want = "it must be a whole number"
	case value.CanUint():
		want = "it must be a whole number that is not negative"
	default: // such as a URL, which may contain a password
		return fmt.Errorf("%s is not a valid %s", name, s.kind.Name())
	}
	return fmt.Errorf("%s is %.100q: %s", name, text, want)
}
