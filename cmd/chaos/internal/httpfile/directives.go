package httpfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// spaces is the content of a character class with all Unicode spaces, including those without a width. Text that is
// pasted from a web page or a word processor often contains them.
const spaces = `\s\v\x{85}\p{Z}\x{200B}\x{2060}\x{FEFF}`

const (
	statusList   = `([\s,]+[2-4]\d\d)+`
	titlePattern = `^@(expect\b\s*[^\s-].*|status` + statusList + `|volatile|\w+\s.*\sto\s+\$([.\[].*)?\s+in\s.*)$`
)

//nolint:gochecknoglobals // constants
var (
	directive = compileWithSpaces(`^[#/]+\s*(@[\w-]+)\s*(.*)$`)
	// titleDirective matches the titles that are directives, as opposed to a title such as "@status of the order".
	// It includes any name with the arguments of @adds, so that a typo is reported.
	titleDirective = compileWithSpaces(titlePattern)
	statusLine     = compileWithSpaces(`^@status` + statusList + `[\s,]*$`)
	commentStart   = compileWithSpaces(`^[\s#/]+`)
	nameStart      = compileWithSpaces(`^[\s=]+`)
	listItem       = compileWithSpaces(`[^\s,]+`)

	// These match only if the spaces are in ASCII.
	plainDirective = regexp.MustCompile(`^[#/]+\s*@`)
	plainTitle     = regexp.MustCompile(titlePattern)

	placeholder = regexp.MustCompile(`\{\{[^{}]*\}\}`)
	// jsonLine matches the comments that can only be a part of a JSON value.
	jsonLine = regexp.MustCompile(`^("[^"]*"\s*:|[}\]]+$)`)
)

// compileWithSpaces compiles a pattern in which \s matches all Unicode spaces. In a character class, \s must come first.
func compileWithSpaces(pattern string) *regexp.Regexp {
	return regexp.MustCompile(strings.NewReplacer(`[\s`, `[`+spaces, `[^\s`, `[^`+spaces, `\s`, `[`+spaces+`]`).Replace(pattern))
}

func isComment(text string) bool {
	return strings.HasPrefix(text, "#") || strings.HasPrefix(text, "//")
}

func trimComment(text string) string {
	return strings.TrimSpace(commentStart.ReplaceAllString(text, ""))
}

// parseTitle applies a directive on a separator to the next request.
func (p *parser) parseTitle(l line) error {
	title := trimComment(l.text)
	comment := line{l.number, "# " + title}
	switch {
	case plainTitle.MatchString(strings.TrimSpace(strings.TrimLeft(l.text, "#/ \t"))), p.isSharedDirective(title):
		return p.applyDirective(comment)
	case titleDirective.MatchString(title):
		return p.applyIfValid(comment)
	}
	return nil
}

// isSharedDirective reports whether a title consists of @shared and variables of the file, which may be defined later.
func (p *parser) isSharedDirective(title string) bool {
	words := splitList(title)
	if len(words) < 2 || words[0] != "@shared" {
		return false
	}

	undefined := words[1:]
	for _, raw := range p.lines {
		if m := variableLine.FindStringSubmatch(strings.TrimSpace(raw)); m != nil {
			undefined = slices.DeleteFunc(undefined, func(name string) bool { return name == m[1] })
		}
	}
	return len(undefined) == 0
}

// parseComment applies a directive, such as @expect, to the current request. It ignores other comments.
func (p *parser) parseComment(l line) error {
	if plainDirective.MatchString(l.text) {
		return p.applyDirective(l)
	}
	return p.applyIfValid(l)
}

// applyIfValid handles an optional directive: a comment that can be a directive only because of its non-ASCII spaces.
// Existing files may rely on such a comment being ignored, so it is not an error if the directive is unknown, is
// malformed or has no request. [parseWithoutInvalid] handles the errors that depend on the rest of the file.
func (p *parser) applyIfValid(l line) error {
	m := directive.FindStringSubmatch(l.text)
	if m == nil {
		return nil
	}

	text, name, value := trimComment(l.text), m[1], m[2]
	isValid := name == "@name" || (name == "@volatile" && value == "") || (name == "@expect" && value != "") ||
		(name == "@adds" && addition.MatchString(value)) || statusLine.MatchString(text) || p.isSharedDirective(text)
	if !isValid || !p.isEnabled(l.number) {
		p.file.Ignored = append(p.file.Ignored, l.number)
		return nil
	}

	last := p.lastDirective
	err := p.applyDirective(l)
	p.lastDirective = last
	return err
}

// applyDirective applies the directive in a comment, if any, and rejects one that is unknown or malformed.
func (p *parser) applyDirective(l line) error {
	m := directive.FindStringSubmatch(l.text)
	if m == nil {
		return nil
	}

	t, name, value := p.current, m[1], m[2]
	if value == "" && (name == "@expect" || name == "@status" || name == "@shared") {
		return fmt.Errorf("%s needs a value", name)
	}

	switch {
	case name == "@adds" && !utf8.ValidString(value):
		return errEncoding
	case name == "@name":
		t.name = nameStart.ReplaceAllString(value, "")
		return nil
	case name == "@expect":
		whole, err := joinExpectation(value, p.lines[l.number:])
		if err != nil {
			return err
		}
		if !utf8.ValidString(whole) {
			return errEncoding
		}
		t.expect = append(t.expect, line{l.number, whole})
	case name == "@status":
		for _, word := range splitList(value) {
			status, err := strconv.Atoi(word)
			if err != nil || status < 200 || status > 499 {
				return fmt.Errorf("@status must list numbers from 200 to 499; got %q", word)
			}
			t.Statuses = append(t.Statuses, status)
		}
	case name == "@volatile":
		t.Volatile = true

	case name == "@note" || name == "@no-log" || name == "@no-redirect": // nothing is confirmed, logged or redirected anyway
		return nil
	case strings.HasPrefix(value, "="): // a variable that was commented out
		return nil

	case name == "@shared":
		for _, variable := range splitList(value) {
			p.file.shared = append(p.file.shared, line{l.number, variable})
		}
		return nil
	case name == "@adds":
		t.adds = append(t.adds, line{l.number, value})
	default:
		return fmt.Errorf("%s is not supported; use @name, @expect, @status, @volatile, @shared or @adds", name)
	}

	p.lastDirective = l
	return nil
}

func splitList(text string) []string { return listItem.FindAllString(text, -1) }

// joinExpectation returns the value of @expect, including the following comments if they complete its JSON. A fragment
// that they do not continue, such as {"balance":100, is returned unchanged, and is then expected as text.
func joinExpectation(first string, following []string) (string, error) {
	text := placeholder.ReplaceAllString(first, "1")
	if strings.IndexAny(text, "{[") != 0 || json.Valid([]byte(text)) {
		return first, nil
	}

	// ends has the length of all after each part.
	parts, all, ends := []string{first}, []byte(text), []int{len(text)}
	isContinued := false
	for _, raw := range following {
		next := strings.TrimSpace(raw)
		if (next != "" && !isComment(next)) || directive.MatchString(next) {
			break
		}

		next = trimComment(next)
		all = append(append(all, ' '), placeholder.ReplaceAllString(next, "1")...)
		parts, ends = append(parts, next), append(ends, len(all))
		isContinued = isContinued || jsonLine.MatchString(next)
	}

	// The value must end with a line. Any further lines are ordinary comments.
	if dec := json.NewDecoder(bytes.NewReader(all)); dec.Decode(new(json.RawMessage)) == nil {
		last, _ := slices.BinarySearch(ends, int(dec.InputOffset()))
		if json.Valid(all[:ends[last]]) {
			return strings.Join(parts[:last+1], " "), nil
		}
	}

	if isContinued {
		return "", errors.New("the lines of @expect are not valid JSON")
	}
	return first, nil
}
