package httpfile

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"unicode"

	"github.com/holdfast-go/holdfast/cmd/chaos/internal/redact"
)

var (
	origin  = regexp.MustCompile(`^(?i:https?://)?[^/?]*`)
	percent = regexp.MustCompile(`%([[:xdigit:]]{2})?`)
)

// Message is the content of a request or a response.
type Message struct {
	Header http.Header
	Body   string
}

// Request is a request that is ready to be sent.
type Request struct {
	*Template
	Message

	// Path includes the query. The file's scheme and host are discarded.
	Path string
	// Fragment follows # in the URL, and is not sent. It distinguishes users or tenants that use the same path.
	Fragment string
	// Expect lists the values of @expect.
	Expect []string
	// Additions lists the values of @adds.
	Additions []Addition

	cookieURL *url.URL
}

// Session holds the variables, responses and cookies of one pass through a file.
type Session struct {
	file      *File
	addSecret func(string)
	values    map[string]*string // nil while a variable is being evaluated
	messages  map[string]Message // by keys such as "login.response"
	cookies   http.CookieJar

	// dry is set if there are no real responses.
	dry bool
	// inSecret is set while a header that carries credentials is expanded.
	inSecret bool
}

// NewSession returns a session that passes all values that may be credentials to addSecret.
func (f *File) NewSession(addSecret func(string)) *Session {
	cookies, _ := cookiejar.New(nil) // it never fails
	return &Session{file: f, addSecret: addSecret, values: map[string]*string{}, messages: map[string]Message{}, cookies: cookies}
}

// Record makes a request and its response available to later requests.
func (s *Session) Record(r *Request, response Message) {
	s.messages[r.name+".request"], s.messages[r.name+".response"] = r.Message, response
	s.cookies.SetCookies(r.cookieURL, (&http.Response{Header: response.Header}).Cookies())
}

// Build replaces the variables of a template. It fails if an earlier response lacks a value that the template uses.
func (s *Session) Build(t *Template) (*Request, error) {
	r := &Request{Template: t, Message: Message{Header: http.Header{}}}
	parts, err := s.expandLines(t.url)
	if err != nil {
		return nil, err
	}
	if err := r.setPath(strings.Join(parts, "")); err != nil {
		return nil, t.url[0].wrapError(err)
	}

	for _, l := range t.headers {
		if err := s.addHeader(r.Header, l.text); err != nil {
			return nil, l.wrapError(err)
		}
	}

	for _, cookie := range s.cookies.Cookies(r.cookieURL) {
		s.addSecret(cookie.Value)
		(&http.Request{Header: r.Header}).AddCookie(cookie)
	}

	body, err := s.expandLines(t.body)
	if err != nil {
		return nil, err
	}
	r.Body = strings.TrimSpace(strings.Join(body, "\n"))
	switch kind := strings.ToLower(r.Header.Get("Content-Type")); {
	case strings.HasPrefix(kind, "application/x-www-form-urlencoded"):
		r.Body = strings.ReplaceAll(r.Body, "\n&", "&")
		if !json.Valid([]byte(r.Body)) { // curl sends JSON with this type
			r.Body = escapePercents(r.Body)
		}
	case strings.HasPrefix(kind, "multipart/"):
		r.Body = strings.ReplaceAll(r.Body+"\n", "\n", "\r\n")
	case strings.HasPrefix(kind, "application/x-ndjson"):
		r.Body += "\n"
	}

	for _, l := range t.adds {
		a, err := s.buildAddition(t, l.text)
		if err != nil {
			return nil, l.wrapError(err)
		}
		r.Additions = append(r.Additions, a)
	}

	r.Expect, err = s.expandLines(t.expect)
	return r, err
}

func (r *Request) setPath(address string) error {
	host := origin.FindString(address)
	if strings.Contains(host, "@") || strings.HasSuffix(host, ":") {
		return errors.New("the URL must use http or https, and credentials must be in an Authorization header")
	}

	path := escapeURL(strings.TrimPrefix(address[len(host):], "/"))
	u, err := url.Parse("https://service.invalid/" + path)
	if err != nil {
		return fmt.Errorf("invalid URL: %w", errors.Unwrap(err))
	}

	r.Path = u.RequestURI()
	r.Fragment = u.Fragment
	r.cookieURL = u
	return nil
}

func escapeURL(text string) string { return strings.ReplaceAll(escapePercents(text), " ", "%20") }

// escapePercents encodes the percent signs that do not start an escape sequence.
func escapePercents(text string) string {
	return percent.ReplaceAllStringFunc(text, func(match string) string {
		if match == "%" {
			return "%25"
		}
		return match
	})
}

func (s *Session) addHeader(header http.Header, text string) error {
	m := headerLine.FindStringSubmatch(text)
	name := http.CanonicalHeaderKey(m[1])
	s.inSecret = redact.IsSensitive(name)
	defer func() { s.inSecret = false }()

	value, err := s.expandText(m[2])
	if err != nil {
		return err
	}

	value = strings.TrimSpace(value)
	scheme, credentials, _ := strings.Cut(value, " ")
	scheme, credentials = strings.ToLower(scheme), strings.TrimSpace(credentials)

	switch {
	case strings.ContainsFunc(value, func(r rune) bool { return r != '\t' && unicode.IsControl(r) }):
		return fmt.Errorf("the header %s contains a control character", name)
	case name == "Content-Length" || name == "Accept-Encoding": // the transport sets them
		return nil
	case name == "Upgrade" || name == "X-Request-Type" || (name == "Accept" && value == "text/event-stream"):
		return errors.New("sockets, event streams and X-Request-Type are not supported")
	case name == "Authorization" && (scheme == "digest" || scheme == "aws" || scheme == "cognito"):
		return fmt.Errorf("%s authentication is not supported", scheme)
	case name == "Authorization" && scheme == "basic" && strings.ContainsAny(credentials, ": "):
		i := strings.IndexAny(credentials, ": ")
		s.addSecret(credentials[i+1:])
		credentials = base64.StdEncoding.EncodeToString([]byte(credentials[:i] + ":" + credentials[i+1:]))
		value = "Basic " + credentials
	}

	if s.inSecret {
		s.addSecret(value)
		s.addSecret(credentials)
	}
	header.Add(name, value)
	return nil
}
