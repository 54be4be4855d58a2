package safeurl

import (
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// omitted replaces a URL that has no valid host.
const omitted = "…"

// quotedURL matches the operation and the quoted URL in the text of a *url.Error. After the operations of net/http and
// net/url, it accepts any string, because the target of a redirect can be relative, and an invalid URL can lack its
// scheme. The closing quote may be missing, because long errors are truncated.
var quotedURL = regexp.MustCompile(
	`(?:\b(?:Get|Head|Post|Put|Patch|Delete|Options|parse|Location header) "|\w "\w+://)(?:[^"\\]|\\.)*(?:": |\\?$)`)

// quotedPort matches the cause of a parse error that quotes the start of a password with an unescaped "/", "?" or "#".
var quotedPort = regexp.MustCompile(`invalid port "(?:[^"\\]|\\.)*" after host`)

// Origin returns the scheme and host of a URL, which may be invalid. It returns "…" if there is no host.
func Origin(text string) string {
	scheme, rest, _ := strings.Cut(text, "//")
	if end := strings.IndexAny(rest, "/?#"); end >= 0 {
		rest = rest[:end]
	}

	u, err := url.Parse(scheme + "//" + rest)
	if err != nil || u.Host == "" {
		return omitted
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host}).String()
}

// Text returns the text of an error, in which the URL of each *url.Error is replaced with its [Origin].
func Text(text string) string {
	if !strings.Contains(text, ` "`) { // it is called for every string in the log
		return text
	}

	text = quotedPort.ReplaceAllLiteralString(text, "invalid port after host")
	return quotedURL.ReplaceAllStringFunc(text, func(match string) string {
		operation, rest, _ := strings.Cut(match, ` "`)
		quoted, complete := strings.CutSuffix(rest, `": `)
		if !strings.ContainsAny(quoted, "/?@") { // it is not a URL, or only a host
			return match
		}

		match = operation + " " + strconv.Quote(Origin(quoted))
		if complete {
			match += ": "
		}
		return match
	})
}

// Error returns an error that wraps err, and whose text has passed through [Text]. It returns err itself if that is
// nil or quotes no URL.
func Error(err error) error {
	if err == nil {
		return nil
	}
	if text := Text(err.Error()); text != err.Error() {
		return &redactedError{text, err}
	}
	return err
}

type redactedError struct {
	text  string
	cause error
}

// Error implements error.
func (e *redactedError) Error() string { return e.text }

// Unwrap returns the original error.
func (e *redactedError) Unwrap() error { return e.cause }
