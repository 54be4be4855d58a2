package api

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
	"github.com/holdfast-go/holdfast/internal/httpresponse"
)

// Versioned is implemented by replies that have an HTTP entity tag. The Mux sends the tag
// in the ETag header, and responds with status 304 to a GET whose If-None-Match header
// matches the tag.
//
// To support conditional writes, add a string field with the struct tag `header:"If-Match"`
// to the command. The field receives the ETag that the client expects, or "" for an
// unconditional request. The entity must compare that value with its current ETag.
//
// If the command has no such field, the route rejects a conditional write with status
// 412. You can check the condition in a middleware instead. The middleware must then
// delete the If-Match header, so that the route accepts the request.
//
// There is an exception for services that never set [Mux.Caller], because older programs
// may check If-Match without deleting it. In such a service, a route assumes that your
// code has checked the header if a middleware, an outer router or [Mux.ID] has seen the
// request. The exception does not apply to [Mux.Public] routes.
type Versioned interface {
	// ETag returns the tag without quotes, for example a version number, or "" for no tag.
	ETag() string
}

// response is a buffered response, which can be recorded for an idempotency key. It implements
// http.ResponseWriter. A nil response has already been sent.
type response struct {
	Status  int         `json:"status"`
	Headers http.Header `json:"headers,omitempty"`
	Body    []byte      `json:"body,omitempty"`
}

// Header implements http.ResponseWriter.
func (p *response) Header() http.Header { return p.Headers }

// WriteHeader implements http.ResponseWriter.
func (p *response) WriteHeader(status int) {
	if p.Status == 0 && status >= http.StatusOK {
		p.Status = status
	}
}

// Write implements http.ResponseWriter.
func (p *response) Write(b []byte) (int, error) {
	p.WriteHeader(http.StatusOK)
	p.Body = append(p.Body, b...)
	return len(b), nil
}

// Flush implements http.Flusher, which a Mux.Write may expect.
func (*response) Flush() {}

func (p *response) send(w http.ResponseWriter) {
	if p == nil {
		return
	}
	maps.Copy(w.Header(), p.Headers)
	w.WriteHeader(p.Status)
	_, _ = w.Write(p.Body) // fails only if the client is gone
}

// respond sends a reply. If buffered is true, it returns the response instead.
func (m *Mux) respond(w http.ResponseWriter, r *http.Request, rt *route, status int, v any, buffered bool) (*response, error) {
	if !buffered {
		return nil, m.write(w, r, rt, status, v)
	}
	p := &response{Headers: w.Header().Clone()}
	if err := m.write(p, r, rt, status, v); err != nil {
		return nil, err
	}
	p.WriteHeader(http.StatusOK)
	// Headers of middleware, such as cookies and request IDs, belong to this attempt only.
	maps.DeleteFunc(p.Headers, func(name string, values []string) bool { return slices.Equal(values, w.Header()[name]) })
	return p, nil
}

func (m *Mux) write(w http.ResponseWriter, r *http.Request, rt *route, status int, v any) error {
	empty := status == http.StatusNoContent || status == http.StatusCreated && rt.out == reflect.TypeFor[struct{}]()
	var body []byte
	if m.Write == nil && !empty || rt.location != "" {
		var err error
		if body, err = json.Marshal(v); err != nil {
			return failedError{error: fmt.Errorf("api: the reply cannot be encoded: %w", err), ran: !isSafe(r)}
		}
	}
	h := w.Header()
	if rt.location != "" {
		h.Set("Location", rt.locationOf(r, body))
	}
	if tag := etagOf(v); tag != "" {
		h.Set("ETag", tag)
		if isSafe(r) && !matches(r, "If-Match", tag, true) {
			return preconditionFailed("If-Match", "If-Match does not match the current entity tag")
		}
		if isSafe(r) && matches(r, "If-None-Match", tag, false) {
			w.WriteHeader(http.StatusNotModified)
			return nil
		}
	}
	switch {
	case m.Write != nil:
		m.Write(w, r, status, v)
	case empty:
		w.WriteHeader(status)
	default:
		h.Set("Content-Type", "application/json")
		h.Set("Cache-Control", "no-store")
		h.Set("X-Content-Type-Options", "nosniff")
		w.WriteHeader(status)
		_, _ = w.Write(body) // fails only if the client is gone
	}
	return nil
}

// etagOf returns the quoted entity tag of a reply, or "". Characters that the header does not allow are
// percent-encoded.
func etagOf(v any) string {
	versioned, ok := v.(Versioned)
	if value := reflect.ValueOf(v); !ok || value.Kind() == reflect.Pointer && value.IsNil() || versioned.ETag() == "" {
		return ""
	}
	return `"` + url.PathEscape(versioned.ETag()) + `"`
}

// matches reports whether a conditional header lists the tag. It returns absent if there is no header.
func matches(r *http.Request, header, tag string, absent bool) bool {
	list := strings.Join(r.Header.Values(header), ",")
	for one := range strings.SplitSeq(list, ",") {
		if one = strings.TrimSpace(one); one == "*" || one == tag || header == "If-None-Match" && one == "W/"+tag {
			return true
		}
	}
	return list == "" && absent
}

// ifMatch returns the entity tag that a request expects, or "" if any will do.
func ifMatch(r *http.Request) (string, error) {
	value := strings.TrimSpace(strings.Join(r.Header.Values("If-Match"), ","))
	if value == "" || value == "*" {
		return "", nil
	}
	tag, err := url.PathUnescape(strings.Trim(value, `"`))
	if err != nil || tag == "" || strings.Count(value, `"`) != 2 || value[0] != '"' || value[len(value)-1] != '"' {
		return "", preconditionFailed("If-Match", "If-Match must be one strong entity tag in double quotes")
	}
	return tag, nil
}

// checkPreconditions rejects a write whose condition the route does not evaluate (RFC 9110, section 13.1).
// Every entity exists, if only with its zero state, so "If-Match: *" is always true.
func (m *Mux) checkPreconditions(r *http.Request, rt *route) error {
	// Programs without a Caller may predate this check and evaluate the headers themselves.
	if isSafe(r) || !m.knowsCallers() && m.programSaw(r) {
		return nil
	}
	if tag, err := ifMatch(r); (tag != "" || err != nil) && !rt.takesIfMatch() {
		return preconditionFailed("If-Match", "this route does not support If-Match")
	}
	// A workflow is never overwritten, so it needs no check.
	if r.Header.Get("If-None-Match") == "*" && !rt.workflow {
		return preconditionFailed("If-None-Match", "this route does not support If-None-Match")
	}
	return nil
}

// programSaw reports whether a conditional request has passed through code of the program that could
// have rejected it.
func (m *Mux) programSaw(r *http.Request) bool {
	if len(m.wrap) > 0 || m.ID != nil {
		return true
	}
	first, served := httpresponse.Outermost(r)
	own, isMux := first.(*Mux)
	return served && (!isMux || own.shared != m.shared)
}

func preconditionFailed(header, detail string) error {
	return &httpapi.Problem{Status: http.StatusPreconditionFailed, Code: "precondition-failed", Field: header, Detail: detail}
}

// setLocation applies Options.Location, and panics if one of its wildcards has no value.
func (rt *route) setLocation() {
	if rt.mux.options.Location == "" || rt.verb == http.MethodGet {
		return
	}
	rt.location, rt.status = rt.mux.options.Location, http.StatusCreated
	fields, _ := fieldsOf(rt.out)
	out := jsontype.Deref(rt.out)
	single := out.Kind() == reflect.String || out.Kind() >= reflect.Int && out.Kind() <= reflect.Uint64 || isText(out)
	for _, w := range wildcard.FindAllStringSubmatch(rt.location, -1) {
		if _, ok := fields[w[1]]; !ok && !single && !slices.Contains(rt.wildcards(), w[1]) {
			misuse("%s: {%s} in Options.Location must be a field of %v or a wildcard of the route", rt, w[1], rt.out)
		}
	}
}

func (rt *route) locationOf(r *http.Request, body []byte) string {
	reply, _ := parseJSON(body)
	fields, _ := reply.(map[string]any)
	location := wildcard.ReplaceAllStringFunc(rt.location, func(w string) string {
		name := wildcard.FindStringSubmatch(w)[1]
		value, ok := fields[name]
		if !ok && (fields != nil || r.PathValue(name) != "") {
			value = r.PathValue(name)
		} else if !ok {
			value = reply
		}
		return url.PathEscape(fmt.Sprint(value))
	})
	if strings.HasPrefix(rt.location, "/") {
		return prefixOf(r) + location
	}
	return location
}
