package httpfile

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"
)

var (
	addition = compileWithSpaces(`^(.+?)\s+to\s+\$(.*?)\s+in\s+(.+)$`) //nolint:gochecknoglobals // a constant
	decimal  = regexp.MustCompile(`^[+-]?\d{1,80}(\.\d{1,80})?([eE][+-]?\d{1,2})?$`)
	// changingVariable matches the system variables that have a new value at each use.
	changingVariable = regexp.MustCompile(`\{\{\s*%?\$(guid|uuid|random|timestamp|datetime)`)
)

// Addition states that a successful write adds an amount to a number in the response to a read.
type Addition struct {
	Amount *big.Rat
	// Read has no expectations, because it is also sent before the write.
	Read *Request
	// Field is the path of the number, such as $.balance.
	Field string
}

// SelectNumber returns the number at a path such as $.balance, which may be quoted. If the body has no such number, it
// returns zero and false.
func SelectNumber(body, field string) (*big.Rat, bool) {
	text, _ := selectJSON([]byte(strings.TrimSpace(body)), strings.TrimPrefix(field, "$"))
	return parseNumber(text)
}

func parseNumber(text string) (*big.Rat, bool) {
	if !decimal.MatchString(text) {
		return new(big.Rat), false
	}
	return new(big.Rat).SetString(text)
}

// HasSharedEntities reports whether the file uses @shared or @adds.
func (f *File) HasSharedEntities() bool {
	return len(f.shared) > 0 || slices.ContainsFunc(f.Templates, func(t *Template) bool { return len(t.adds) > 0 })
}

// shareValue returns the value that a variable had in the first session if it is shared, and otherwise the given value.
func (s *Session) shareValue(name, value string) string {
	if s.dry || !slices.ContainsFunc(s.file.shared, func(l line) bool { return l.text == name }) {
		return value
	}

	first, _ := s.file.sharedValues.LoadOrStore(name, value)
	return fmt.Sprint(first)
}

// buildAddition evaluates the value of one @adds of a write.
func (s *Session) buildAddition(write *Template, text string) (Addition, error) {
	m := addition.FindStringSubmatch(text)
	if m == nil || write.IsRead() {
		return Addition{}, errors.New("@adds must belong to a write, and have the form @adds 100 to $.balance in NAME")
	}

	number, numberErr := s.expandText(m[1])
	steps, stepsErr := s.expandText(m[2])
	read, readErr := s.file.findTemplate(m[3])
	if err := errors.Join(numberErr, stepsErr, readErr); err != nil {
		return Addition{}, err
	}

	amount, isNumber := parseNumber(number)
	switch {
	case !isNumber:
		return Addition{}, errors.New("the amount of @adds must be a decimal number")
	case pathStep.ReplaceAllString(steps, "") != "":
		return Addition{}, errors.New("the path of @adds must consist of fields and indexes, as in $.items[0].count")
	case read == nil || !read.IsRead():
		return Addition{}, fmt.Errorf("no read has the @name %s", m[3])
	case slices.ContainsFunc(read.url, func(l line) bool { return changingVariable.MatchString(l.text) }):
		return Addition{}, fmt.Errorf("the URL of %s must identify the entity; move its random value into a variable", m[3])
	}

	plain := *read
	plain.expect = nil
	request, err := s.Build(&plain)
	if err != nil {
		return Addition{}, fmt.Errorf("%s is also sent before this write: %w", m[3], err)
	}
	return Addition{Amount: amount, Read: request, Field: "$" + steps}, nil
}
