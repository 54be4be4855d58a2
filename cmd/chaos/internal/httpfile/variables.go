package httpfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/holdfast-go/holdfast/cmd/chaos/internal/redact"
)

var (
	reference   = regexp.MustCompile(`^([\w-]+)\.(request|response)\.(body|headers)\.(.+)$`)
	environment = regexp.MustCompile(`^\$(?:processEnv |env\.)(\w+)$`)
	randomInt   = regexp.MustCompile(`^\$randomInt (-?\d{1,18}) (-?\d{1,18})$`)
	pathStep    = regexp.MustCompile(`\.([\pL\w@$-]+)|\.?\[(?:(\d+)|'([^']*)'|"([^"]*)")\]`)
)

func (s *Session) expandLines(lines []line) ([]string, error) {
	var all []string
	size := 0
	for _, l := range lines {
		text, err := s.expandText(l.text)
		size += len(text)
		if size > MaxSize {
			err = errTooLong
		}
		if err != nil {
			return nil, l.wrapError(err)
		}
		all = append(all, text)
	}
	return all, nil
}

var errTooLong = errors.New("the text exceeds 1 MiB")

// expandText replaces the variables in text. Their values are not expanded again, because responses can contain braces.
func (s *Session) expandText(text string) (string, error) {
	var b strings.Builder
	for b.Len() <= MaxSize {
		before, rest, found := strings.Cut(text, "{{")
		b.WriteString(before)
		if !found {
			return b.String(), nil
		}

		name, after, closed := strings.Cut(rest, "}}")
		if !closed {
			return "", errors.New("{{ is not closed in the same line; scripts are not supported")
		}
		name, escape := strings.CutPrefix(strings.Join(strings.Fields(name), " "), "%")
		value, err := s.resolveName(name)
		if err != nil {
			return "", err
		}

		if s.inSecret || redact.IsSensitive(name[strings.LastIndexByte(name, '.')+1:]) || environment.MatchString(name) {
			s.addSecret(value)
			s.addSecret(escapePercents(value))
			s.addSecret(escapeURL(value))
		}
		if escape {
			value = strings.ReplaceAll(url.QueryEscape(value), "+", "%20")
		}
		b.WriteString(value)
		text = after
	}
	return "", errTooLong
}

func (s *Session) resolveName(name string) (string, error) {
	if strings.HasPrefix(name, "$") {
		return s.resolveSystemVariable(name)
	}
	if m := reference.FindStringSubmatch(name); m != nil {
		return s.resolveReference(m[1], m[2], m[3], m[4])
	}

	definition, defined := s.file.variables[name]
	known, started := s.values[name]
	switch {
	case !defined:
		return "", fmt.Errorf("{{%s}} is not defined; define it in this file, or use {{$processEnv NAME}}", name)
	case known != nil:
		return *known, nil
	case started:
		return "", fmt.Errorf("{{%s}} depends on itself", name)
	}

	s.values[name] = nil
	value, err := s.expandText(definition.text)
	if err != nil {
		return "", fmt.Errorf("@%s in %w", name, definition.wrapError(err))
	}

	value = s.shareValue(name, value)
	s.values[name] = &value
	return value, nil
}

func (s *Session) resolveSystemVariable(name string) (string, error) {
	switch name {
	case "$guid", "$uuid", "$random.uuid":
		return uuid.NewString(), nil
	case "$timestamp":
		return strconv.FormatInt(time.Now().Unix(), 10), nil
	case "$datetime iso8601":
		return time.Now().UTC().Format("2006-01-02T15:04:05.000Z"), nil
	case "$datetime rfc1123":
		return time.Now().UTC().Format(http.TimeFormat), nil
	}

	if m := environment.FindStringSubmatch(name); m != nil {
		if value := s.file.getenv(m[1]); value != "" {
			return value, nil
		}
		return "", fmt.Errorf("the environment variable %s is not set", m[1])
	}

	if m := randomInt.FindStringSubmatch(name); m != nil {
		low, _ := strconv.ParseInt(m[1], 10, 64) // the pattern limits the digits
		high, _ := strconv.ParseInt(m[2], 10, 64)
		if low >= high {
			return "", fmt.Errorf("{{%s}} has an empty range", name)
		}
		return strconv.FormatInt(low+rand.Int64N(high-low), 10), nil
	}
	return "", fmt.Errorf("{{%s}} is not supported; use $guid, $randomInt MIN MAX, $timestamp, $datetime iso8601 or $processEnv NAME", name)
}

func (s *Session) resolveReference(request, side, part, path string) (string, error) {
	if _, err := s.file.findTemplate(request); err != nil {
		return "", err
	}

	message, sent := s.messages[request+"."+side]
	steps, rooted := strings.CutPrefix(path, "$")
	if !rooted {
		steps = "." + steps
	}

	switch {
	case !sent:
		return "", fmt.Errorf("no earlier request has the @name %s", request)
	case part == "body" && path != "*" && pathStep.ReplaceAllString(steps, "") != "":
		return "", fmt.Errorf("the path %s is not supported; use *, or fields and indexes as in $.items[0].id", path)
	case s.dry:
		return "0", nil
	case part == "headers":
		if value := message.Header.Get(path); value != "" {
			return value, nil
		}
		return "", fmt.Errorf("the %s of %s lacks the header %s", side, request, path)
	case path == "*":
		return message.Body, nil
	}

	if value, found := selectJSON([]byte(strings.TrimSpace(message.Body)), steps); found {
		return value, nil
	}
	return "", fmt.Errorf("the %s of %s lacks %s: %s", side, request, path, message.Body)
}

// selectJSON returns the value at a path. A string loses its quotes, and a number keeps all of its digits.
func selectJSON(value json.RawMessage, steps string) (text string, found bool) {
	for _, m := range pathStep.FindAllStringSubmatch(steps, -1) {
		key := strings.Join(m[1:], "")
		index, err := strconv.Atoi(key)

		var object map[string]json.RawMessage
		var array []json.RawMessage
		switch {
		case json.Unmarshal(value, &object) == nil:
			value = object[key]
		case json.Unmarshal(value, &array) == nil && err == nil && index >= 0 && index < len(array):
			value = array[index]
		default:
			return "", false
		}
	}

	text = string(value)
	_ = json.Unmarshal(value, &text) // other types leave the text unchanged
	return text, json.Valid(value)
}
