package redact

import (
	"encoding/json"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const (
	// Mask replaces a credential.
	Mask = "[redacted]"

	// minLength excludes values such as "1", which would also match parts of statuses and line numbers.
	minLength = 4
	number    = `-?\d[\d.eE+-]*`
	names     = `(?i:authorization|auth\b|cookie|token|secret|passw|credential|signature|jwt|session|(?:api|access|private)[_-]?key)`
)

var (
	sensitive = regexp.MustCompile(names)
	jsonField = regexp.MustCompile(`("[\w-]*` + names + `[\w-]*"\s*:\s*)(?:"(?:[^"\\]|\\.)*"|` + number + `)`)
	parameter = regexp.MustCompile(`((?:` + names + `[\w-]*|[?&]key)=)(?:"[^"]*"|'[^']*'|[^\s&"]+)`)
	userInfo  = regexp.MustCompile(`(://)[^\s/"]+@`)
	webToken  = regexp.MustCompile(`eyJ[\w-]+\.[\w-]+\.[\w-]*`)

	// quotedField matches a JSON field inside a string, as in a log line.
	quotedField = regexp.MustCompile(`(\\"[\w-]*` + names + `[\w-]*\\"\s*:\s*)(?:\\"(?:\\\\\\.|\\[^"]|[^"\\])*\\"|` + number + `)`)
	// compositeField matches a JSON field up to the start of its object or array.
	compositeField = regexp.MustCompile(`"[\w-]*` + names + `[\w-]*"\s*:\s*[{\[]`)
	// multipartField matches the boundary and the headers of a part of a multipart body.
	multipartField = regexp.MustCompile(`(?m)^(--[^\r\n]+)\r?\n(?:[^\r\n]+\r?\n)*?[^\r\n]*;\s*(?i:name)="?[^";\r\n]*` + names + `.*\n(?:[^\r\n]+\r?\n)*\r?\n`)
)

// IsSensitive reports whether the name of a header, flag or variable suggests a credential.
func IsSensitive(name string) bool { return sensitive.MatchString(name) }

// Secrets is a set of credentials. The zero value is empty, and is safe for concurrent use.
type Secrets struct {
	mu     sync.Mutex
	values map[string]bool
}

// Add adds a value, along with its escaped forms.
func (s *Secrets) Add(value string) {
	value = strings.TrimSpace(value)
	if len(value) < minLength {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.values == nil {
		s.values = map[string]bool{}
	}

	encoded, _ := json.Marshal(value) // it never fails for a string
	s.values[string(encoded[1:len(encoded)-1])] = true

	quoted, query := strconv.Quote(value), url.QueryEscape(value)
	for _, form := range []string{value, quoted[1 : len(quoted)-1], query, strings.ReplaceAll(query, "+", "%20"), url.PathEscape(value)} {
		s.values[form] = true
	}
}

// AddSettings adds the values of the sensitive settings in an environment or a command line.
func (s *Secrets) AddSettings(words []string) {
	for i, word := range words {
		name, value, hasValue := strings.Cut(word, "=")
		if !hasValue && strings.HasPrefix(name, "-") && i+1 < len(words) {
			value = words[i+1]
		}

		isLoginSetting := strings.HasPrefix(name, "XDG_") || strings.HasSuffix(name, "SESSION") // values such as "user"
		if (IsSensitive(name) || strings.HasSuffix(strings.ToLower(name), "key")) && !isLoginSetting {
			s.Add(value)
		}
	}
}

// Remove returns text without credentials.
func (s *Secrets) Remove(text string) string {
	s.mu.Lock()
	defer s.mu.Unlock()

	text = maskMultipartFields(text)
	text = maskCompositeFields(text) // while the JSON is still valid

	// The longest values come first, because one can contain another.
	for _, value := range slices.SortedFunc(maps.Keys(s.values), func(a, b string) int { return len(b) - len(a) }) {
		text = strings.ReplaceAll(text, value, Mask)
	}

	text = jsonField.ReplaceAllString(text, `${1}"`+Mask+`"`)
	text = quotedField.ReplaceAllString(text, `${1}\"`+Mask+`\"`)
	text = parameter.ReplaceAllString(text, "${1}"+Mask)
	text = userInfo.ReplaceAllString(text, "${1}"+Mask+"@")
	return webToken.ReplaceAllString(text, Mask)
}

// maskCompositeFields replaces the objects and arrays in sensitive JSON fields. A malformed one extends to the end of text.
func maskCompositeFields(text string) string {
	var b strings.Builder
	for {
		match := compositeField.FindStringIndex(text)
		if match == nil {
			return b.String() + text
		}
		start := match[1] - 1
		b.WriteString(text[:start] + `"` + Mask + `"`)

		var value json.RawMessage
		if json.NewDecoder(strings.NewReader(text[start:])).Decode(&value) != nil {
			return b.String()
		}
		text = text[start+len(value):]
	}
}

// maskMultipartFields replaces the content of sensitive parts. One without a closing boundary extends to the end of text.
func maskMultipartFields(text string) string {
	var b strings.Builder
	for {
		match := multipartField.FindStringSubmatchIndex(text)
		if match == nil {
			return b.String() + text
		}
		b.WriteString(text[:match[1]] + Mask)

		boundary := "\n" + strings.TrimSpace(text[match[2]:match[3]])
		_, rest, found := strings.Cut(text[match[1]-1:], boundary)
		if !found {
			return b.String()
		}
		text = boundary + rest
	}
}
